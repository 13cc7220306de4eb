package recipe

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// TestLeaseWhoseGrantArrivesTooLateIsLostAtOnce reads the context before a timer could have canceled it.
func TestLeaseWhoseGrantArrivesTooLateIsLostAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = time.Minute
		for delay, want := range map[time.Duration]error{0: nil, Reliable(ttl) - 1: nil, Reliable(ttl): ErrLost, 2 * ttl: ErrLost} {
			l := newLease(t.Context(), nil, cluster.Recipe{}, tree.Path{"lease"}, ttl, time.Now().Add(-delay), 1)
			if cause := context.Cause(l.ctx); !errors.Is(cause, want) {
				t.Errorf("after a delay of %v, the context's cause is %v, want %v", delay, cause, want)
			}
			l.End(nil)
		}
	})
}
