package watch

import (
	"runtime"
	"sync"
	"testing"

	"example.com/gstate/cluster/internal/shared/errs"
)

func TestIdleSubscriberLearnsItsProgressWithoutTheMutex(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 100)
	crowd := h.crowd(20, `users[score = %d]`, Options{Every: true})
	for _, s := range crowd {
		h.value(s)
	}
	h.Set(user(15, "name"), 1)
	h.Set(user(15, "name"), 0) // the result is as before, but a watch of every change has events
	h.registry.Advance()
	passed := h.Applied.Tree().Revision()
	h.Set(user(16, "name"), 1)
	h.registry.mu.Lock()
	for i, s := range crowd {
		if revision, unchanged := h.registry.UnchangedUntil(s); revision != passed || unchanged != (i != 15) {
			t.Errorf("watch %d: unchanged %v until %d, after a pass to %d", i, unchanged, revision, passed)
		}
	}
	h.registry.fail(crowd[17].query, errs.ErrBusy)
	h.registry.mu.Unlock()
	h.value(crowd[15])
	for i, want := range map[int]bool{15: true, 16: false, 17: false, 18: true} {
		if revision, unchanged := h.registry.UnchangedUntil(crowd[i]); revision != passed+1 || unchanged != want {
			t.Errorf("watch %d: unchanged %v until %d, want %v until %d", i, unchanged, revision, want, passed+1)
		}
	}
}

func TestProgressNeverPassesAChangeDuringAPass(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 50)
	crowd := h.crowd(200, `users[score != %d]`, Options{})
	last := crowd[len(crowd)-1]
	for round := range int64(10) {
		h.value(last)
		h.Set(user(30, "name"), round+1)
		changed := h.Applied.Tree().Revision()
		var pass sync.WaitGroup
		h.registry.mu.Lock() // so that the pass is not this goroutine's
		pass.Go(func() {
			defer h.registry.mu.Unlock()
			h.registry.advanceLocked()
		})
		for revision, unchanged := uint64(0), true; unchanged; runtime.Gosched() {
			if revision, unchanged = h.registry.UnchangedUntil(last); unchanged && revision >= changed {
				t.Errorf("unchanged until %d, with a change at %d", revision, changed)
				break
			}
		}
		pass.Wait()
	}
}
