package cluster

import (
	"math"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/shared/histogram"
)

func TestHistogramCountsEachValueAtItsBound(t *testing.T) {
	for _, test := range []struct {
		value uint64
		bound float64
	}{{0, 1}, {1, 1}, {2, 2}, {3, 4}, {4, 4}, {5, 8}, {8192, 8192}, {8193, math.Inf(1)}, {math.MaxUint64, math.Inf(1)}} {
		var h histogram.Histogram
		h.Observe(test.value, 3)
		before := uint64(0)
		for _, bucket := range buckets(&h, 0, 13, 1).Buckets {
			if counted := bucket.Count - before; (counted == 3) != (bucket.UpTo == test.bound) {
				t.Errorf("%d is counted %d times up to %v, want 3 times up to %v", test.value, counted, bucket.UpTo, test.bound)
			}
			before = bucket.Count
		}
	}
}

func TestHistogramOfTimesIsInSeconds(t *testing.T) {
	var h histogram.Histogram
	h.ObserveDuration(1500*time.Millisecond, 2)
	h.ObserveDuration(-time.Second, 1) // the clock went backward
	s := durations(&h)
	if s.Value != 3 || s.Buckets[len(s.Buckets)-1].Count != 3 {
		t.Errorf("%+v", s)
	}
	for _, bucket := range s.Buckets {
		if want := uint64(1); bucket.UpTo < 1.5 && bucket.Count != want {
			t.Errorf("%d up to %v", bucket.Count, bucket.UpTo)
		}
	}
}
