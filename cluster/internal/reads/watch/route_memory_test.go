package watch

import (
	"errors"
	"testing"

	"example.com/gstate/cluster/internal/shared/errs"
)

func TestSlicesYieldTheirMemoryOnlyToAWatchThatThenFits(t *testing.T) {
	h := newFixtureWithin(t, 1<<20)
	h.addUsers(0, 2000)
	counts := h.crowd(30, `users[name in [0, 1%d]] $count`, Options{})
	sliced := func() (n int) {
		h.registry.endShed()
		for _, s := range counts {
			if s.query.slice != nil {
				n++
			}
		}
		return n
	}
	before, used := sliced(), h.used()
	if err := h.registry.charge(&holding{job: h.account.Begin()}, 1<<20, 0, false); !errors.Is(err, errs.ErrBusy) || sliced() != before || h.used() != used {
		t.Errorf("%d of %d slices and %d of %d bytes remain after %v", sliced(), before, h.used(), used, err)
	}
	if _, err := h.registry.Subscribe(t.Context(), h.query(`users[order score limit 1]`), Options{}); err != nil {
		t.Fatal(err)
	}
	if after := sliced(); after == 0 || after >= before {
		t.Errorf("%d of %d slices remain", after, before)
	}
	h.Set(user(1, "name"), 5)
	for i, s := range counts {
		if h.value(s) != "1999" {
			t.Errorf("watch %d counts %s", i, h.value(s))
		}
	}
}

func TestRouterForgetsTheMovesOfDroppedDepartures(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 100)
	d := h.crowd(16, `users[score = %d]`, Options{})[0].route.router.departures
	for i := range 1500 {
		h.Set(user(i/3, "score"), int64(-1-i))
	}
	h.registry.Advance()
	moves := 0
	for _, keys := range d.moves {
		moves += max(len(keys), 1)
	}
	if moves != len(d.list) || moves >= 1000 {
		t.Errorf("%d moves for %d departures", moves, len(d.list))
	}
}
