package world

import (
	"fmt"
	"syscall"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

func TestFaultJustifiesOnlyItsOwnStop(t *testing.T) {
	stops := []error{syscall.EIO, cluster.ErrRemoved, cluster.ErrWrongIdentity, cluster.ErrExists, cluster.ErrDiverged, cluster.ErrPeersMismatch}
	for name, test := range map[string]struct {
		inject    func(*Fleet)
		justified error
	}{
		"no fault":     {func(*Fleet) {}, nil},
		"dead disk":    {func(f *Fleet) { f.note("a", nemesis.Disk{Dead: true}) }, syscall.EIO},
		"removal":      {func(f *Fleet) { _ = f.Dismiss("a") }, cluster.ErrRemoved},
		"foreign data": {func(f *Fleet) { f.AllowStop(ForeignData, "a") }, cluster.ErrWrongIdentity},
		"another node": {func(f *Fleet) { f.AllowStop(ForeignData, "b") }, nil},
		"readmitted":   {func(f *Fleet) { f.AllowStop(ForeignData, "a"); f.Readmit("a") }, nil},
	} {
		for _, stop := range stops {
			f := NewFleet(New(t, ShortRun(1), NoBug, nil))
			test.inject(f)
			f.crashed("a", fmt.Errorf("stopping: %w", stop))
			if got, want := len(f.Crashes()) > 0, stop != test.justified; got != want {
				t.Errorf("%s: the stop with %q is reported: %v, want %v", name, stop, got, want)
			}
		}
	}
}
