package descriptors

import (
	"math"
	"strings"
	"testing"

	"example.com/gstate/internal/errtext"
)

func TestFreeDescriptorsFollowFromTheNumber(t *testing.T) {
	for _, c := range []struct {
		number, limit uint64
		want          int
	}{{0, 1024, 1023}, {832, 1024, 191}, {1023, 1024, 0}, {2000, 1024, 0}, {math.MaxUint64, 1024, 0}, {1 << 30, math.MaxUint64, Plenty}} {
		if got := freeAbove(c.number, c.limit); got != c.want {
			t.Errorf("descriptor %d of %d leaves %d free, want %d", c.number, c.limit, got, c.want)
		}
	}
}

func TestClientsRecognizeBothReasons(t *testing.T) {
	for _, reason := range []string{Reason, WaitReason} {
		if !strings.Contains(reason, errtext.Descriptors) {
			t.Errorf("%q lacks %q", reason, errtext.Descriptors)
		}
	}
}
