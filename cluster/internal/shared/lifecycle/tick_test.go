package lifecycle

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeriodicChecksShareTheirWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute+100*time.Millisecond)
		defer cancel()
		var (
			loops   sync.WaitGroup
			mu      sync.Mutex
			checks  int
			wakeUps = make(map[int64]bool)
		)
		for _, interval := range []time.Duration{time.Second, time.Second, time.Second / 2} {
			loops.Go(func() {
				for AwaitTick(ctx, interval) {
					mu.Lock()
					checks, wakeUps[time.Now().UnixNano()] = checks+1, true
					mu.Unlock()
					time.Sleep(3 * time.Millisecond) // the check itself
				}
			})
			time.Sleep(70 * time.Millisecond)
		}
		if loops.Wait(); checks != 240 || len(wakeUps) != 120 {
			t.Errorf("a minute had %d checks in %d wake-ups, want 240 in 120", checks, len(wakeUps))
		}
	})
}
