package watch

import (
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
