package watch

import (
	"errors"
	"fmt"
	"testing"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/tree"
)

func TestSlicesYieldTheirMemoryOnlyToAWatchThatThenFits(t *testing.T) {
	h := newFixtureWithin(t, 1<<20)
	counts := h.crowd(30, `users[name in [0, 1%d]] $count`, Options{})
	h.addUsers(0, 2000)
	h.registry.Advance()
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
	if rejected := h.account.Stats().Rejected; rejected != 1 {
		t.Errorf("the account counts %d rejections, and one watch was refused", rejected)
	}
	h.Set(user(1, "name"), 5)
	for i, s := range counts {
		if h.value(s) != "1999" {
			t.Errorf("watch %d counts %s", i, h.value(s))
		}
	}
}

func TestSlicesDoNotRepeatMostOfACollection(t *testing.T) {
	for others, want := range map[int]bool{1100: false, 1300: true} {
		h := newFixture(t)
		h.addUsers(0, 2400)
		for i := range others {
			h.Set(user(i, "name"), -1)
		}
		crowd := h.crowd(20, `users[name in [0, 1%d]] $count`, Options{})
		h.Set(user(0, "name"), 0)
		for i, s := range crowd {
			if count := h.value(s); count != fmt.Sprint(2401-others) || (s.query.slice != nil) != want {
				t.Fatalf("with %d other entries, watch %d counts %s; sliced: %v", others, i, count, s.query.slice != nil)
			}
		}
	}
}

func TestTypedWatchesLeaveMemoryForOthers(t *testing.T) {
	const capacity = 2 << 20
	h, users := newFixtureWithin(t, capacity), tree.Path{"users"}
	h.addUsers(0, 2400)
	for i := range 1100 {
		h.Set(user(i, "name"), -1)
	}
	narrowed := func(where tree.Condition) bool {
		return h.subscribe(tree.Subtree(users), Options{Entries: tree.Internals.RouteFor[any](tree.Internals.ChildrenOf(users), where)}).Narrowed()
	}
	large := 0
	for i := range 70 {
		if narrowed(tree.Field("name").In(-1, 1+i)) {
			large++
		}
	}
	if pinned, _ := h.account.Pinned(); large == 0 || pinned > capacity/3 {
		t.Errorf("%d slices pin %d of %d bytes", large, pinned, capacity)
	}
	if !narrowed(tree.Field("name").Equals(1)) {
		t.Error("a small route has no slice")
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
