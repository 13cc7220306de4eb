package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// A short disk fault must not excuse an unrelated exit later in the run.
func TestDiskExcuseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e nodes.Excuse
		want := func(when string, holds bool) {
			t.Helper()
			if e.Holds() != holds {
				t.Errorf("%s: it holds: %v, want %v", when, !holds, holds)
			}
		}
		want("at first", false)
		e.Disk(false)
		want("on a disk that never failed", false)
		for range 2 {
			e.Disk(true)
			time.Sleep(time.Hour)
			want("while the disk fails", true)
			e.Disk(false)
			time.Sleep(19 * time.Second)
			want("while the process may still be shutting down", true)
			e.Disk(false)
			time.Sleep(2 * time.Second)
			want("when it must have exited", false)
		}
	})
}

func TestDamageExcuseLastsUntilOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := nodes.NewExcuse(true, true)
		e.Disk(false)
		time.Sleep(time.Hour)
		if !e.Holds() {
			t.Error("it expired with the disk's excuse")
		}
		e.Opened()
		if e.Holds() {
			t.Error("it did not expire")
		}
	})
}
