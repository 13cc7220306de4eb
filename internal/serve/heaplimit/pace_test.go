package heaplimit

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestNextPercent(t *testing.T) {
	const mib = 1 << 20
	last := usage{allocated: 500 * mib, seconds: 64, collectorSeconds: 2}
	for _, c := range []struct {
		name                                 string
		heap, allocated, seconds, collecting float64
		want                                 int
	}{
		{"idle", 100 * mib, mib, 120, 0.125, 25},
		{"light load", 100 * mib, 100 * mib, 30, 0.125, 25},
		{"twice the share of the CPU", 100 * mib, 25 * mib, 1.25, 0.125, 50},
		{"heavy load", 100 * mib, 25 * mib, 0.25, 0.125, 100},
		{"heavy load on a small heap", 16 * mib, 16 * mib, 0.0625, 0.03125, 400},
		{"the runtime's minimum grows with GOGC", mib, 32 * mib, 0.0625, 0.03125, 1600},
		{"no time has passed", 100 * mib, mib, 0, 0, 100},
	} {
		now := usage{scanned: c.heap, allocated: last.allocated + c.allocated, seconds: last.seconds + c.seconds, collectorSeconds: last.collectorSeconds + c.collecting}
		got := nextPercent(last, now)
		if got != c.want {
			t.Errorf("%s: GOGC is %d, want %d", c.name, got, c.want)
		}
	}
}

// staysAt reports whether the given number of collections leave GOGC at percent.
func staysAt(percent, collections int) bool {
	for range collections {
		runtime.GC()
		runtime.Gosched()
		if readUsage().percent != percent {
			return false
		}
	}
	return true
}

func TestPaceYieldsToTheUser(t *testing.T) {
	for _, c := range []struct {
		name, gogc, limit string
		percent           int
		paced             bool
	}{
		{"default", "", "", 100, true},
		{"GOGC", "100", "", 100, false},
		{"GOMEMLIMIT", "", "1GiB", 100, false},
		{"SetGCPercent", "", "", 400, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("GOGC", c.gogc)
			t.Setenv("GOMEMLIMIT", c.limit)
			defer debug.SetGCPercent(debug.SetGCPercent(c.percent))
			undo := Pace()
			if c.paced {
				for range 2 { // the second round needs a later adjustment
					debug.SetGCPercent(1)
					if staysAt(1, 10_000) {
						t.Error("GOGC is not adjusted")
					}
				}
			} else if !staysAt(c.percent, 3) {
				t.Errorf("GOGC has changed to %d", readUsage().percent)
			}
			undo()
			if !staysAt(c.percent, 3) {
				t.Errorf("GOGC is %d after undo, want %d", readUsage().percent, c.percent)
			}
		})
	}
}
