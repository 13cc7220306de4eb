package watch

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// crowd watches the users with each score in [0, n). format has a verb for the score.
func (h *fixture) crowd(n int, format string, options Options) []*Subscriber {
	crowd := make([]*Subscriber, n)
	for i := range crowd {
		crowd[i] = h.subscribe(h.query(format, i), options)
	}
	return crowd
}

// value returns the text of the current result of s.
func (h *fixture) value(s *Subscriber) string {
	result, _, _, err := h.registry.Take(s)
	if err != nil {
		h.tb.Fatal(err)
	}
	value, _ := result.Load().Value()
	return value.String()
}

func user(i int, field ...string) tree.Path {
	return append(tree.Path{"users", fmt.Sprint("u", i)}, field...)
}

func TestAWriteReachesOnlyItsOwnRoutes(t *testing.T) {
	for _, format := range []string{
		`users[score = %d]`, `users[name = 0 and score = %d and $key != "x"]`, `users[score in [-1, %d]]`,
		`users[score = %d order name limit 3]`, `.[score = %d match users.*]`,
		`users[score = %d or name = -1]`, `.[score = -1 or score = %d match users.*]`,
	} {
		h := newFixture(t)
		h.addUsers(0, 300)
		crowd := h.crowd(100, format, Options{})
		h.Set(user(5, "score"), 60)
		if h.registry.Advance(); h.concerned() > 0 {
			t.Errorf("%s: a write concerns %d queries in the matcher", format, h.concerned())
		}
		if crowd[0].route.router.scans != scansPerIndex {
			t.Errorf("%s: %d routes have scanned the collection", format, crowd[0].route.router.scans)
		}
		for i, s := range crowd {
			want, _ := h.query(format, i).Eval(h.Applied.Tree())
			if woken := len(s.Wake) > 0; woken != (i == 5 || i == 60) || h.value(s) != want.String() {
				t.Errorf("%s: watch %d: woken %v with %s, want %s", format, i, woken, h.value(s), want)
			}
			h.registry.Unsubscribe(s)
		}
		if matched, holdsTree := h.registry.Retained(); matched > 0 || holdsTree || h.used() > 0 {
			t.Errorf("%s: %d queries and %d bytes are left", format, matched, h.used())
		}
	}
}

func TestWatchesThatStartTogetherShareOneIndex(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 1000)
	var starting sync.WaitGroup
	crowd := make([]*Subscriber, 200)
	for i := range crowd {
		starting.Go(func() { crowd[i] = h.subscribe(h.query(`users[score = %d] $key`, i), Options{}) })
	}
	for i := range crowd {
		h.Set(user(500+i, "score"), int64(i))
	}
	starting.Wait()
	for i, s := range crowd {
		if want, _ := s.Query().Eval(h.Applied.Tree()); h.value(s) != want.String() {
			t.Errorf("watch %d has %s, want %s", i, h.value(s), want)
		}
	}
	if scans := crowd[0].route.router.scans; scans != scansPerIndex {
		t.Errorf("%d routes have scanned the collection", scans)
	}
}

func TestLoneWatchHasASliceOnlyIfAnIndexFindsIt(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 100)
	for _, field := range []string{"name", "score"} {
		index, _ := tree.IndexQuery(tree.Path{"users"}, field)
		h.registry.AddIndex(index)
		s := h.subscribe(h.query(`users[name = 0 and score = 7] $key`), Options{})
		if sliced := s.query.slice != nil; sliced != (field == "score") || h.value(s) != `["u7"]` {
			t.Errorf("with an index on %s: sliced %v, result %s", field, sliced, h.value(s))
		}
		h.registry.Unsubscribe(s)
	}
}

func TestSearchDoesNotWaitForTheWatches(t *testing.T) {
	h := newFixture(t)
	index, _ := tree.IndexQuery(tree.Path{"users"}, "score")
	h.registry.AddIndex(index)
	h.addUsers(0, 10)
	h.registry.mu.Lock()
	defer h.registry.mu.Unlock()
	current, indexes := h.registry.IndexedAt(index.Path())
	if current != h.Applied.Tree() || len(indexes) != 1 {
		t.Errorf("%d indexes at revision %d", len(indexes), current.Revision())
	}
}

func TestTheAccountHasTheMemoryOfACrowd(t *testing.T) {
	for _, format := range []string{`users[score = %d]`, `.[score = %d match users.* order name limit 3]`} {
		h := newFixture(t)
		h.addUsers(0, 5000)
		before := heapBytes()
		crowd := h.crowd(1000, format, Options{})
		const excess = 2 * 64 / strconv.IntSize // the account assumes 64-bit pointers
		if heap := heapBytes() - before; h.used() < heap*9/10 || h.used() > heap*excess {
			t.Errorf("%s: %d watches take %d bytes, and the account has %d", format, len(crowd), heap, h.used())
		}
	}
}

func TestRoutersIndexYieldsItsMemoryToAWatch(t *testing.T) {
	h := newFixtureWithin(t, 4<<20)
	h.addUsers(0, 5000)
	x := h.crowd(20, `users[score = %d]`, Options{})[0].route.router
	if x.index == nil {
		t.Fatal("the crowd has no index")
	}
	var err error
	for i := 0; err == nil; i++ {
		_, err = h.registry.Subscribe(t.Context(), h.query(`users[score > %d]`, i), Options{})
	}
	if !errors.Is(err, errs.ErrBusy) || x.index != nil {
		t.Errorf("the index remains, and a watch fails: %v", err)
	}
}

// A count is small, and so is never ended, however many entries its slice has.
func TestWatchOutlivesItsSlice(t *testing.T) {
	for _, shed := range []bool{false, true} {
		h := newFixtureWithin(t, 1<<20)
		h.crowd(16, `users[name = 1%d]`, Options{})
		s, users := h.subscribe(h.query(`users[name = 0] $count`), Options{}), 2000
		h.addUsers(0, users)
		if h.value(s); s.query.slice == nil {
			t.Fatal("the watch has no slice")
		}
		if shed {
			s.route.shed.Store(&errs.ErrBusy)
			h.registry.endShed()
		} else {
			users = 30_000
			h.addUsers(0, users)
			h.registry.Advance()
		}
		if s.query.slice != nil {
			t.Errorf("shed %v: the slice remains", shed)
		}
		if h.Set(user(1, "name"), 5); h.value(s) != fmt.Sprint(users-1) {
			t.Errorf("shed %v: the count is %s, want %d", shed, h.value(s), users-1)
		}
	}
}

func TestCanceledWatchDoesNotWaitForItsTurn(t *testing.T) {
	h := newFixture(t)
	x := h.crowd(minCrowd, `users[score = %d]`, Options{})[0].route.router
	<-x.opening
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := h.registry.Subscribe(ctx, h.query(`users[score = 99]`), Options{}); !errors.Is(err, context.Canceled) || len(x.routes) != minCrowd {
		t.Errorf("%d routes after %v", len(x.routes), err)
	}
}

func TestSpanListsOnlyTheEntriesOfTheRoute(t *testing.T) {
	for _, crowdFirst := range []bool{false, true} {
		h := newFixture(t)
		h.addUsers(0, 100)
		since := h.Applied.Tree().Revision()
		if crowdFirst {
			h.crowd(40, `users[score = %d]`, Options{})
		}
		h.Set(user(20, "name"), 1)
		h.Set(user(21, "score"), 22)
		h.Set(user(21, "score"), 23)
		h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: user(24)})
		crowd := h.crowd(40, `users[score = %d]`, Options{})
		ctx, session := history.NewReader(history.ReaderOptions{Applied: h.Applied}).Begin(t.Context())
		for i, want := range []string{"[users.u20]", "[users.u21]", "[users.u21]", "[users.u21]", "[users.u24]", "[]"} {
			_, _, update, _ := h.registry.Take(crowd[20+i])
			if span := h.registry.Span(ctx, session, crowd[20+i], update, since); !span.listed || fmt.Sprint(span.entries) != want {
				t.Errorf("crowd first %v: score %d: listed %v: %v, want %s", crowdFirst, 20+i, span.listed, span.entries, want)
			}
		}
		session.End()
	}
}

func TestSpanListsNothingBeyondTheKeptDepartures(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 3000)
	s, since := h.crowd(17, `users[score = %d]`, Options{})[16], h.Applied.Tree().Revision()
	for i := range 3000 {
		h.Set(user(i, "score"), -1)
	}
	ctx, session := history.NewReader(history.ReaderOptions{Applied: h.Applied}).Begin(t.Context())
	defer session.End()
	_, current, update, _ := h.registry.Take(s)
	if x := s.route.router; h.registry.Span(ctx, session, s, update, since).listed || x.departures.bytes > x.departureLimit() {
		t.Errorf("the span is listed with %d bytes of departures", x.departures.bytes)
	}
	if !h.registry.Span(ctx, session, s, update, current.Revision()-100).Unchanged() {
		t.Error("a recent span is not known to be unchanged")
	}
}

// BenchmarkWriteForOneOfACrowd applies a write that concerns one of n watches of the same collection.
func BenchmarkWriteForOneOfACrowd(b *testing.B) {
	for _, n := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("watches=%d", n), func(b *testing.B) {
			h := newFixture(b)
			h.addUsers(0, 20_000)
			h.crowd(n, `users[score = %d]`, Options{})
			for i := 0; b.Loop(); i++ {
				h.Set(user(i%n, "name"), int64(i))
				h.registry.Advance()
			}
		})
	}
}

// BenchmarkOpenWatchWithIn starts a watch of three values beside a crowd that tests the same field.
func BenchmarkOpenWatchWithIn(b *testing.B) {
	type scored struct {
		Score int `json:"score"`
	}
	users, score := tree.Internals.ChildrenOf(tree.Path{"users"}), tree.Field("score")
	for _, kind := range []struct {
		name  string
		query func(tree.Condition) (tree.Query, error)
	}{
		{"Query", func(c tree.Condition) (tree.Query, error) { return tree.Internals.QueryFor[scored](users, c) }},
		{"SearchQuery", func(c tree.Condition) (tree.Query, error) {
			return tree.Internals.SearchQueryFor[scored](users, tree.Search{Where: c, OrderBy: "score", Limit: 20})
		}},
		{"CountQuery", func(c tree.Condition) (tree.Query, error) { return tree.Internals.CountQueryFor[scored](users, c) }},
	} {
		for _, form := range []string{"elements", "slice"} {
			b.Run(kind.name+"/"+form, func(b *testing.B) {
				h := newFixture(b)
				h.addUsers(0, 20_000)
				open := func(i int) *Subscriber {
					where := score.In(i, i+1, i+2)
					if form == "slice" {
						where = score.In([]int{i, i + 1, i + 2})
					}
					query, err := kind.query(where)
					if err != nil {
						b.Fatal(err)
					}
					s, err := h.registry.Subscribe(b.Context(), query, Options{})
					if err != nil {
						b.Fatal(err)
					}
					return s
				}
				for i := range 2 * minCrowd {
					open(1 + i)
				}
				for i := 0; b.Loop(); i++ {
					h.registry.Unsubscribe(open(100 + i%10_000))
				}
			})
		}
	}
}
