package datadir

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestLowDiskSpaceIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	s := NewSpace(SpaceOptions{Dir: t.TempDir(), Measure: FreeBytes, Log: hclog.New(&hclog.LoggerOptions{Output: &out})})
	if _, ok := FreeBytes(s.opt.Dir); !ok {
		t.Skip("this system does not report free space")
	}
	for _, limit := range []uint64{1, 1 << 62, 1 << 62, 1, 1} {
		s.opt.Low = limit
		err := s.Refresh()
		if free, low := s.Free(); low != (limit > 1) || free == 0 || err != nil {
			t.Errorf("with a limit of %d: low %v, %d bytes free, error %v", limit, low, free, err)
		}
	}
	if log := out.String(); strings.Count(log, "disk space is low") != 1 || strings.Count(log, "disk space has recovered") != 1 {
		t.Errorf("the log is\n%s", log)
	}
}

func TestHighFullThresholdTakesNoHistoryAboveTheLowOne(t *testing.T) {
	for _, test := range []struct {
		low, full, free uint64
		want            int64
	}{
		{256, 32, 224, 0},
		{256, 32, 100, 124},
		{256, 1024, 900, 0},
		{256, 1024, 400, 56},
	} {
		s := NewSpace(SpaceOptions{Low: test.low, Full: test.full, Measure: func(string) (uint64, bool) { return test.free, true }})
		if got := s.ShortageFor(200); got != test.want {
			t.Errorf("%+v: the shortage is %d", test, got)
		}
	}
}
