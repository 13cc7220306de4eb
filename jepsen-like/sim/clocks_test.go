package sim

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// makeClocks gives each node its own clocks, if the binary supports that. A mirror uses those of
// its zone.
func (f *fleet) makeClocks() {
	f.clocks = map[string]*skew.Clock{}
	for _, id := range slices.Concat(f.IDs(), f.Spares()) {
		clock, err := skew.Local()
		if err != nil {
			f.noClocks = err
			return
		}
		f.clocks[id] = clock
	}
	for i, id := range f.mirrors {
		f.clocks[id] = f.clocks[nemesis.ZoneOf(i, f.IDs())]
	}
}

// enter makes this goroutine, and those that it starts, use a node's clocks until it calls leave.
func (f *fleet) enter(id string) (leave func()) {
	if f.noClocks != nil {
		return func() {}
	}
	return f.clocks[id].Enter()
}

// CanShift returns an error if all nodes share one clock.
func (f *fleet) CanShift() error { return f.noClocks }

// SetClock skews a node's clocks until the next call.
func (f *fleet) SetClock(id string, to skew.Skew) error {
	if f.noClocks != nil {
		return f.noClocks
	}
	return f.clocks[id].Set(to)
}

// Looks returns how often a node has read a skewed clock.
func (f *fleet) Looks(id string) uint64 {
	if f.noClocks != nil {
		return 0
	}
	return f.clocks[id].Looks()
}

// wallClock returns a node's wall clock from the Date header of a response.
func wallClock(t *testing.T, clients *http.Client, id string) time.Time {
	t.Helper()
	response, err := clients.Get("http://" + id + "/v1/status")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	shown, err := http.ParseTime(response.Header.Get("Date"))
	if err != nil {
		t.Fatal(err)
	}
	return shown
}

// The skew must survive restarts. Without the overlay, clock faults must return an error.
func TestNodeHasOwnClocks(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet, clients *http.Client) {
		if why := f.CanShift(); why != nil {
			if err := f.SetClock("a", skew.Skew{}); !errors.Is(why, skew.ErrNotBuilt) || !errors.Is(err, why) || f.Looks("a") != 0 {
				t.Errorf("no clocks: %v; one is set: %v", why, err)
			}
			return
		}
		if err := f.SetClock("a", skew.Skew{Wall: time.Hour}); err != nil {
			t.Fatal(err)
		}
		for _, restart := range []func(string) error{f.Start, f.Succeed, f.Kill, f.Start} {
			if err := restart("a"); err != nil {
				t.Fatal(err)
			}
			for id, want := range map[string]time.Duration{"a": time.Hour, "b": 0} {
				if !f.Running(id) {
					continue
				}
				if ahead := time.Until(wallClock(t, clients, id)).Round(time.Minute); ahead != want {
					t.Errorf("the wall clock of %s is %v ahead, want %v", id, ahead, want)
				}
			}
		}
		if a, b := f.Looks("a"), f.Looks("b"); a == 0 || b != 0 {
			t.Errorf("a read a skewed clock %d times, and b %d times", a, b)
		}
		if err := f.SetClock("a", skew.Skew{Leap: -1}); !errors.Is(err, skew.ErrSkew) {
			t.Errorf("a leap back: %v, want %v", err, skew.ErrSkew)
		}
	})
}
