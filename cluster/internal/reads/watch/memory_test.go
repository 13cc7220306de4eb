package watch

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// addUsers adds the users with numbers in [from, to).
func (h *fixture) addUsers(from, to int) {
	for ; from < to; from += 5000 {
		users := make(map[string]tree.Value)
		for i := from; i < min(to, from+5000); i++ {
			users[fmt.Sprint("u", i)] = tree.ObjectValue(map[string]tree.Value{"name": tree.IntValue(0), "score": tree.IntValue(int64(i))})
		}
		h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"users"}, Value: tree.ObjectValue(users)})
	}
}

func (h *fixture) query(format string, args ...any) tree.Query {
	query, err := tree.ParseQueryText(fmt.Sprintf(format, args...))
	if err != nil {
		h.tb.Fatal(err)
	}
	return query
}

func (h *fixture) used() int64 { return h.account.Stats().Used.Total() }

// ended returns the error with which a subscription has ended, or nil.
func (h *fixture) ended(s *Subscriber) error {
	_, _, _, err := h.registry.Take(s)
	return err
}

func TestThousandPagesShareOneSortedList(t *testing.T) {
	h, users := newFixture(t), tier.Pick(20_000, 50_000)
	h.addUsers(0, users)
	before := heapBytes()
	var pages []*Subscriber
	for i := range 1000 {
		s := h.subscribe(h.query(`users[order -score offset %d limit 20] %s`, i*20, []string{"", "{name}"}[i%2]), Options{Every: i%3 == 0, Values: true})
		result, _, _, _ := h.registry.Take(s)
		result.Load().Value()
		pages = append(pages, s)
	}
	heap := heapBytes() - before
	t.Logf("heap %d, account %d", heap, h.used())
	const excess = 2 * 64 / strconv.IntSize // the account assumes 64-bit pointers
	if limit := int64(users*200 + 1000*10<<10); heap > limit || h.used() < heap*9/10 || h.used() > heap*excess {
		t.Errorf("the pages take %d bytes, want at most %d; the account has %d", heap, limit, h.used())
	}
	h.Set(tree.Path{"users", fmt.Sprint("u", users-30), "name"}, 1)
	h.registry.Advance()
	for i, s := range pages {
		if woken := len(s.Wake) > 0; woken != (i == 1) {
			t.Errorf("page %d: woken is %v after a change on page 1", i, woken)
		}
		h.registry.Unsubscribe(s)
	}
	if h.used() != 0 || len(h.registry.mu.orders)+len(h.registry.mu.flights) > 0 {
		t.Errorf("%d bytes and %d orders are left", h.used(), len(h.registry.mu.orders))
	}
}

func TestWatchThatDoesNotFitIsRefused(t *testing.T) {
	h := newFixtureWithin(t, 1<<20)
	h.addUsers(0, 3000)
	first := h.subscribe(h.query(`users[order score limit 1]`), Options{})
	for _, test := range []struct {
		query   string
		options Options
		refused bool
	}{
		{`users[order score offset 7 limit 20]`, Options{Values: true}, false},
		{`users[order name limit 1]`, Options{}, true},
		{`users[order name]`, Options{}, true},
		{`users`, Options{Values: true}, true},
		{`users`, Options{}, false},
		{`users`, Options{Values: true}, true},
		{`users[order name]`, Options{Role: View}, false},
		// The view has exceeded the share.
		{`users[] $key`, Options{}, false},
		{`users.u1`, Options{Values: true}, false},
		{`users[score = 5]`, Options{Values: true}, false},
		{`users[order score offset 9 limit 20]`, Options{}, false},
	} {
		before := h.used()
		_, err := h.registry.Subscribe(t.Context(), h.query("%s", test.query), test.options)
		if (err != nil) != test.refused || err != nil && (!errors.Is(err, errs.ErrBusy) || h.used() != before) {
			t.Errorf("%s with %+v: error %v, and the account went from %d to %d bytes", test.query, test.options, err, before, h.used())
		}
	}
	for range 100 { // together they exceed account.SmallJob
		h.subscribe(h.query(`locks.a`), Options{Values: true})
	}
	if err := h.ended(first); err != nil {
		t.Error(err)
	}
}

func TestViewsLeaveABoundedShareToWatches(t *testing.T) {
	const capacity = 1 << 20
	for _, query := range []string{`users[order name]`, `users[order name limit 1]`, `users`} {
		h := newFixtureWithin(t, capacity)
		view := h.subscribe(h.query("%s", query), Options{Role: View, Values: true})
		for n := 0; h.used() < capacity; n += 4000 {
			h.addUsers(n, n+4000)
			h.registry.Advance()
		}
		if err := h.account.Begin().Retain(capacity / 16); err != nil {
			t.Errorf("%s: the first watch: %v", query, err)
		}
		if err := h.account.Begin().Retain(capacity / 16); !errors.Is(err, errs.ErrBusy) {
			t.Errorf("%s: the second watch: %v", query, err)
		}
		h.subscribe(h.query("%s", query), Options{}) // outlives the view
		h.registry.Unsubscribe(view)
		if got := h.account.Stats().Capacity; got != capacity {
			t.Errorf("%s: the capacity is %d without the view, want %d", query, got, capacity)
		}
	}
}

func TestWatchThatOutgrowsTheAccountEnds(t *testing.T) {
	h := newFixtureWithin(t, 1<<20)
	h.addUsers(0, 10)
	for _, test := range []struct {
		query   string
		options Options
		ends    bool
	}{
		{`users[order name]`, Options{}, true},
		{`users[order -name limit 1]`, Options{Every: true}, true},
		{`users`, Options{Values: true}, true},
		{`users[] $key`, Options{}, false},
		{`users[order score limit 1]`, Options{Role: View}, false},
		{`users[order score limit 2]`, Options{}, false}, // reads the view's list
		{`users[order -score] $key`, Options{Role: View}, false},
	} {
		s := h.subscribe(h.query("%s", test.query), test.options)
		defer func() {
			if err := h.ended(s); (err != nil) != test.ends || test.ends && (!errors.Is(err, errs.ErrBusy) || len(s.Wake) == 0) {
				t.Errorf("%s: error %v", test.query, err)
			}
			if h.registry.Unsubscribe(s); h.registry.mu.watches == 0 && h.used() != 0 {
				t.Errorf("%d bytes are left", h.used())
			}
		}()
	}
	h.addUsers(10, 8000)
	if h.registry.Advance(); h.used() < 2*8000*120 {
		t.Errorf("the account has %d bytes for a view and an index", h.used())
	}
}

func TestShedWatchesEndAndSmallOnesStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixtureWithin(t, 4<<20)
		h.addUsers(0, 2000)
		go h.registry.Run(t.Context())
		go h.account.Run(t.Context(), account.MonitorOptions{StateLimit: 1 << 30, Log: hclog.NewNullLogger()})
		page, list := h.subscribe(h.query(`users[order score limit 1]`), Options{}), h.subscribe(h.query(`users[order name]`), Options{})
		view := h.subscribe(h.query(`users[order -score limit 1]`), Options{Role: View})
		stay := []*Subscriber{view, h.subscribe(h.query(`users[order -score limit 2]`), Options{})}
		for range 100 {
			stay = append(stay, h.subscribe(h.query(`locks.a`), Options{}))
		}
		h.account.Begin().Record(account.Snapshots, 8<<20)
		for _, s := range []*Subscriber{page, list} {
			if <-s.Wake; !errors.Is(h.ended(s), errs.ErrBusy) {
				t.Errorf("%s: %v", s.Query().Text(), h.ended(s))
			}
		}
		time.Sleep(time.Minute)
		for _, s := range stay {
			if err := h.ended(s); err != nil {
				t.Errorf("%s: %v", s.Query().Text(), err)
			}
		}
	})
}

// The paths of the matches are thousands of times larger than the items.
func TestQueryThatIsTooLargeIsNotAttempted(t *testing.T) {
	h, deep := newFixtureWithin(t, 1<<20), tree.Path{"deep"}
	for range 50 {
		deep = append(deep, fmt.Sprintf("k%01000d", 0))
	}
	query := h.query(`deep[match **] $key`)
	s := h.subscribe(query, Options{})
	h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: deep, Value: tree.ArrayValue(make([]tree.Value, 4000)...)})
	if _, err := h.registry.Subscribe(t.Context(), query, Options{}); !errors.Is(err, tree.ErrTooLarge) || !errors.Is(h.ended(s), tree.ErrTooLarge) {
		t.Errorf("a new watch: %v; the earlier one: %v", err, h.ended(s))
	}
}

func TestReconnectStormIsServedInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixtureWithin(t, 1<<20)
		h.addUsers(0, 2000)
		hog := h.account.Begin()
		_ = hog.Reserve(t.Context(), account.Bodies, 2<<20)
		impatient, giveUp := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() {
			if _, err := h.registry.Subscribe(impatient, h.query(`users[order score limit 1]`), Options{}); !errors.Is(err, errs.ErrBusy) {
				t.Errorf("after its context has ended: %v", err)
			}
		})
		synctest.Wait()
		for i := range 60 {
			text := []string{`users[order score offset %d limit 1]`, `users[score <= %d]`, `users[score < 5]%.0s`}[i%3]
			query := h.query(text, []any{i, i, ""}[i%3])
			all.Go(func() {
				if _, err := h.registry.Subscribe(t.Context(), query, Options{}); err != nil {
					t.Errorf("%s: %v", query.Text(), err)
				}
			})
		}
		synctest.Wait()
		giveUp()
		synctest.Wait()
		if waiting := h.account.Stats().Waiting; waiting != 1+20+1 {
			t.Errorf("%d evaluations wait, want one for the pages and one for each other query", waiting)
		}
		hog.End()
		all.Wait()
		if used := h.account.Stats().Used; used[account.Queries] != 0 || h.registry.mu.watches != 60 {
			t.Errorf("%d watches, with the usage %v", h.registry.mu.watches, used)
		}
	})
}

func TestPendingDeletionsAreCharged(t *testing.T) {
	h := newFixture(t)
	s := h.subscribe(h.query(`sessions[not n = 1] $count`), Options{})
	h.Set(tree.Path{"owner"}, 1)
	for i := range 100 {
		at := tree.Path{"sessions", fmt.Sprint(i)}
		h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: at}, protocol.Operation{Kind: protocol.OpKeepWhile, Path: at, Keeper: tree.Path{"owner"}})
	}
	h.registry.Advance()
	before := h.used()
	h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: tree.Path{"owner"}})
	if _, _, update, _ := h.registry.Take(s); len(update.Causes.Expelled) != 100 || h.used() != before+100*expelledMemory {
		t.Errorf("%d deletions add %d bytes", len(update.Causes.Expelled), h.used()-before)
	}
	if h.registry.Reported(s); h.used() != before {
		t.Errorf("%d bytes are left after the event", h.used()-before)
	}
}

func TestAccountCoversParsedQueries(t *testing.T) {
	for _, form := range []struct{ start, each, end string }{
		{`a.b.c {x`, `, f%d`, `}`}, {`a[n in [0`, `, %d`, `]]`}, {`a[order x`, `, f%d.g`, ` limit 1]`}, {`a[x = 1`, ` or x = %d`, `]`},
	} {
		text := form.start
		for i := range 2000 {
			text += fmt.Sprintf(form.each, i)
		}
		// A query is so small that the late release of another test's memory can hide it, so the median of three counts.
		var growth [3]int64
		var used int64
		for i := range growth {
			h := newFixture(t)
			before := heapBytes()
			s := h.subscribe(h.query("%s", text+form.end), Options{})
			growth[i], used = heapBytes()-before, h.used()
			runtime.KeepAlive(s)
		}
		slices.Sort(growth[:])
		if heap := growth[1]; used < heap || used > 16*heap {
			t.Errorf("%.30s: the heap has grown by %d bytes, the account by %d", text, growth, used)
		}
	}
}

// BenchmarkPages changes one of 50,000 users while 1,000 pages are watched.
func BenchmarkPages(b *testing.B) {
	for _, field := range []string{"name", "score"} {
		b.Run(field, func(b *testing.B) {
			h := newFixture(b)
			h.addUsers(0, 50_000)
			for i := range 1000 {
				h.subscribe(h.query(`users[order -score offset %d limit 20]`, i*20), Options{})
			}
			for i := int64(0); b.Loop(); i++ {
				h.Set(tree.Path{"users", fmt.Sprint("u", i*7919%50_000), field}, i*104729%50_000)
				h.registry.Advance()
			}
			b.ReportMetric(float64(h.used()), "charged-bytes")
		})
	}
}

// TestListsThatNoLongerFitAreFreedAtOnce keeps the subscribers, as slow consumers do.
func TestListsThatNoLongerFitAreFreedAtOnce(t *testing.T) {
	h := newFixtureWithin(t, 3<<20)
	h.addUsers(0, 100)
	var pages []*Subscriber
	for i := range 10 {
		pages = append(pages, h.subscribe(h.query(`users[order f%d, score limit 20]`, i), Options{}))
	}
	h.addUsers(100, 15_000)
	before := heapBytes()
	h.registry.Advance()
	if grown := heapBytes() - before; grown > 3<<20 {
		t.Errorf("the heap has grown by %d bytes, and the account has %d", grown, h.used())
	}
	for _, s := range pages {
		if err := h.ended(s); !errors.Is(err, errs.ErrBusy) {
			t.Errorf("a page has the error %v", err)
		}
	}
}
