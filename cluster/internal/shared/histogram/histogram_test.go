package histogram_test

import (
	"testing"
	"time"

	"example.com/gstate/cluster/internal/shared/histogram"
)

func TestBucketsIncludeTheirUpperBound(t *testing.T) {
	for value, bucket := range map[time.Duration]int{-1: 0, 0: 0, 1: 0, 2: 1, 3: 2, 4: 2, 5: 3, 1024: 10, 1025: 11, 1 << 40: 31} {
		var h histogram.Histogram
		h.ObserveDuration(value*time.Microsecond, 3)
		if count, sum := h.Totals(); count != 3 || sum != 3*uint64(max(value, 0)) || h.Cumulative(bucket) != 3 || h.Cumulative(bucket-1) != 0 {
			t.Errorf("%d µs: count %d, sum %d, %d below bucket %d and %d up to it", value, count, sum, h.Cumulative(bucket-1), bucket, h.Cumulative(bucket))
		}
	}
}
