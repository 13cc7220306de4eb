package lease

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRenewalsShareSlotsAndAreNeverLate(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 10 * time.Second, 15*time.Second + 7, 1000 * time.Hour} {
		start, slots := time.Now(), map[int64]bool{}
		for i := range time.Duration(1000) {
			sent := start.Add(ttl / 3000 * i)
			due := nextRenewal(ttl, sent)
			if after := due.Sub(sent); after > ttl/3 || after < ttl/4-time.Microsecond {
				t.Fatalf("a lease of %v is renewed after %v", ttl, after)
			}
			slots[due.UnixNano()] = true
		}
		if len(slots) > slotsPerRenewal+1 {
			t.Errorf("leases of %v are renewed at %d instants", ttl, len(slots))
		}
	}
}

func TestKeepCountsFromTheRequestAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, stop := time.Now(), make(chan struct{})
		var seconds []float64
		Keep(t.Context(), stop, time.Minute, start, func(context.Context) error {
			switch seconds = append(seconds, time.Since(start).Seconds()); len(seconds) {
			case 1:
				time.Sleep(12 * time.Second)
			case 2:
				return errors.New("no leader")
			case 4:
				close(stop)
			}
			return nil
		})
		if want := []float64{20, 40, 43, 60}; !slices.Equal(seconds, want) {
			t.Errorf("renewed after %v s, want %v", seconds, want)
		}
	})
}
