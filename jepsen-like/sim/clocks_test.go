package sim

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/jepsen-like/overlay/skew"
)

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
// Package simulate also runs this test, in the binary that it builds from this package.
func TestNodeHasOwnClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := world.NewFleet(testWorld(t, world.ShortRun(1), world.NoBug, nil))
		clients := &http.Client{Transport: f.Transport()}
		defer func() {
			clients.CloseIdleConnections()
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		}()
		if err := f.Each(f.IDs(), f.Start); err != nil {
			t.Fatal(err)
		}
		f.AwaitLeader()
		if why := f.CanShift(); why != nil {
			if err := f.SetClock("a", skew.Skew{}); !errors.Is(why, skew.ErrNotBuilt) || !errors.Is(err, why) || f.Looks("a") != 0 {
				t.Errorf("no clocks: %v; one is set: %v", why, err)
			}
			return
		}
		if err := f.SetClock("a", skew.Skew{Wall: time.Hour}); err != nil {
			t.Fatal(err)
		}
		outside, leave := f.Clock(), f.Enter("a")
		inside := f.Clock()
		leave()
		if inside != outside {
			t.Errorf("the run has lasted %v for a client of a, want %v", inside, outside)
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
