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
