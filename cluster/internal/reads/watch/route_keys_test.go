package watch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// manyKeyFilters give an entry several keys. Each has a verb for the number of a user.
var manyKeyFilters = []string{
	`rooms[members.u%d = true keyed] {n}`,
	`rooms[from = %[1]d or to = %[1]d keyed] {n}`,
	`rooms[from = %d and members.all = true keyed] {n}`,
	`rooms[n in [0, 1] and (members.u%[1]d = true or to = %[1]d) keyed] {n}`,
	`.[members.u%[1]d = true or members.u1%[1]d = true match rooms.* keyed] {n}`,
}

// room returns the path of a room, whose key needs quotes, or of a field of it.
func room(i int, field ...string) tree.Path {
	return append(tree.Path{"rooms", fmt.Sprint("r.", i)}, field...)
}

// setOf returns a set with the users in [from, from+n).
func setOf(from, n int) tree.Value {
	members := map[string]tree.Value{"all": tree.BoolValue(true)}
	for i := range n {
		members[fmt.Sprint("u", from+i)] = tree.BoolValue(true)
	}
	return tree.ObjectValue(members)
}

// newRoom returns a room from user i to the next one, which has both as members.
func newRoom(i int) tree.Value {
	return tree.ObjectValue(map[string]tree.Value{
		"from": tree.IntValue(int64(i)), "to": tree.IntValue(int64(i + 1)), "n": tree.IntValue(0), "members": setOf(i, 2),
	})
}

func (h *fixture) addRooms(n int) {
	for from := 0; from < n; from += 1000 {
		rooms := make(map[string]tree.Value)
		for i := from; i < min(n, from+1000); i++ {
			rooms[room(i)[1]] = newRoom(i)
		}
		h.setValue(tree.Path{"rooms"}, tree.ObjectValue(rooms))
	}
}

func (h *fixture) setValue(p tree.Path, v tree.Value) {
	h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: p, Value: v})
}

func (h *fixture) remove(p tree.Path) {
	h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: p})
}

// changeRoom makes a random change to one of the first n rooms, which concerns some of the first n users.
func (h *fixture) changeRoom(random *rand.Rand, n int) {
	i, member := random.IntN(n), fmt.Sprint("u", random.IntN(n))
	switch random.IntN(8) {
	case 0:
		h.remove(room(i))
	case 1:
		h.setValue(room(i), newRoom(random.IntN(n)))
	case 2:
		h.setValue(room(i, "members"), setOf(random.IntN(n), 300))
	case 3:
		h.remove(room(i, "members"))
	case 4:
		h.Set(room(i, "to"), int64(random.IntN(n)))
	case 5:
		h.Set(room(i, "n"), int64(random.IntN(3)))
	default:
		h.setValue(room(i, "members", member), tree.BoolValue(random.IntN(2) == 0))
	}
}

func TestWatchesThatStartFromAKeyIndexEqualTheTree(t *testing.T) {
	tier.Long(t)
	const users = 20
	for seed, format := range manyKeyFilters {
		h, random := newFixture(t), rand.New(rand.NewPCG(uint64(seed), 0))
		h.addRooms(300)
		crowd := h.crowd(users, format, Options{})
		x := crowd[0].route.router
		for step := range 150 {
			for range 1 + random.IntN(3) {
				h.changeRoom(random, users)
			}
			switch step {
			case 100:
				h.remove(tree.Path{"rooms"})
			case 110:
				h.addRooms(300)
			}
			i := random.IntN(users)
			h.registry.Unsubscribe(crowd[i])
			crowd[i] = h.subscribe(h.query(format, i), Options{})
			for _, s := range []*Subscriber{crowd[i], crowd[step%users]} {
				if want, _ := s.Query().Eval(h.Applied.Tree()); h.value(s) != want.String() || s.query.slice == nil {
					t.Fatalf("step %d: %v has %s, want %s; sliced: %v", step, s.Query(), h.value(s), want, s.query.slice != nil)
				}
			}
		}
		if x.scans != scansPerIndex || x.index == nil {
			t.Fatalf("%s: %d routes have scanned the collection", format, x.scans)
		}
		h.remove(tree.Path{"rooms"})
		if h.registry.Advance(); len(x.index.byKey.keys) > 0 || x.index.byKey.entries != 0 || x.index.byKey.bytes != 0 {
			t.Errorf("%s: the index of no entries has %d keys and %d bytes", format, len(x.index.byKey.keys), x.index.byKey.bytes)
		}
		for _, s := range crowd {
			h.registry.Unsubscribe(s)
		}
		if h.used() > 0 {
			t.Errorf("%s: %d bytes are left", format, h.used())
		}
	}
}

func TestWatchOfAMemberFollowsLinks(t *testing.T) {
	for _, link := range []struct{ at, target tree.Path }{
		{room(1, "members", "u15"), tree.Path{"shared", "u15"}},
		{room(1, "members"), tree.Path{"shared"}},
	} {
		h := newFixture(t)
		h.addRooms(300)
		s := h.crowd(20, `rooms[members.u%d = true] $count`, Options{})[15]
		h.remove(link.at)
		h.setValue(link.at, tree.LinkValue(link.target))
		for i, want := range []string{"3", "2", "3"} {
			if h.setValue(tree.Path{"shared", "u15"}, tree.BoolValue(i != 1)); h.value(s) != want {
				t.Errorf("with a link at %v, step %d counts %s, want %s", link.at, i, h.value(s), want)
			}
		}
	}
}

func TestEqualityKeepsItsRoutingBesideALargeSetOrALink(t *testing.T) {
	h := newFixture(t)
	h.addRooms(300)
	h.setValue(room(5, "members"), setOf(0, 1000))
	h.setValue(room(6, "members", "owner"), tree.LinkValue(tree.Path{"owner"}))
	crowd := h.crowd(20, `rooms[from = %d and members.all = true]`, Options{})
	x, before := crowd[0].route.router, h.Applied.Tree()
	h.Set(room(5, "n"), 1)
	h.Set(room(6, "n"), 1)
	reached := map[*route]bool{}
	x.axis.KeyChanges(before, h.Applied.Tree(), func(_ tree.Path, _, keys []uint64, _ bool) {
		for _, s := range crowd {
			for _, key := range keys {
				reached[s.route] = reached[s.route] || !lacks(s.route.Keys, key)
			}
		}
	})
	h.registry.Advance()
	for i, s := range crowd {
		if want := i == 5 || i == 6; reached[s.route] != want || (len(s.Wake) > 0) != want {
			t.Errorf("watch %d: reached %v, woken %v", i, reached[s.route], len(s.Wake) > 0)
		}
	}
}

func TestSpanListsAnEntryWhoseLargeSetHasLostTheMember(t *testing.T) {
	for _, crowdFirst := range []bool{false, true} {
		h := newFixture(t)
		h.setValue(room(0, "members"), setOf(0, 300))
		since := h.Applied.Tree().Revision()
		if crowdFirst {
			h.crowd(20, manyKeyFilters[0], Options{})
		}
		h.remove(room(0, "members", "u19"))
		s := h.crowd(20, manyKeyFilters[0], Options{})[19]
		ctx, session := history.NewReader(history.ReaderOptions{Applied: h.Applied}).Begin(t.Context())
		_, _, update, _ := h.registry.Take(s)
		if span := h.registry.Span(ctx, session, s, update, since); !span.listed || len(span.entries) != 1 {
			t.Errorf("crowd first %v: listed %v: %v", crowdFirst, span.listed, span.entries)
		}
		session.End()
	}
}

func TestTheAccountHasTheMemoryOfAKeyIndex(t *testing.T) {
	for _, format := range manyKeyFilters[:2] {
		h := newFixture(t)
		h.addRooms(5000)
		before := heapBytes()
		crowd := h.crowd(20, format, Options{})
		const excess = 2 * 64 / strconv.IntSize // the account assumes 64-bit pointers
		if heap := heapBytes() - before; h.used() < heap*9/10 || h.used() > heap*excess {
			t.Errorf("%s: %d watches take %d bytes, and the account has %d", format, len(crowd), heap, h.used())
		}
	}
}

func TestWatchesStartWithoutAKeyIndexThatDoesNotFit(t *testing.T) {
	h := newFixtureWithin(t, 1<<20)
	h.addRooms(10_000)
	for i, s := range h.crowd(20, `rooms[members.u1%d = true] $count`, Options{}) {
		if h.value(s) != "2" || s.route.router.index != nil {
			t.Fatalf("watch %d counts %s; indexed: %v", i, h.value(s), s.route.router.index != nil)
		}
	}
}

func TestTypedFiltersOnMembersAndAlternativesAreRouted(t *testing.T) {
	type typedRoom struct {
		From    int             `json:"from"`
		To      int             `json:"to"`
		Members map[string]bool `json:"members"`
	}
	for name, where := range map[string]func(int) tree.Condition{
		"member": func(i int) tree.Condition { return tree.Field(fmt.Sprint("members.u", i)).Equals(true) },
		"or":     func(i int) tree.Condition { return tree.Or(tree.Field("from").Equals(i), tree.Field("to").Equals(i)) },
	} {
		h, rooms := newFixture(t), tree.Path{"rooms"}
		h.addRooms(300)
		var crowd []*Subscriber
		for i := range 30 {
			crowd = append(crowd, h.subscribe(tree.Subtree(rooms), Options{Entries: tree.Internals.RouteFor[typedRoom](tree.Internals.ChildrenOf(rooms), where(i))}))
		}
		h.Set(room(20, "n"), 1)
		h.registry.Advance()
		for i := minCrowd; i < len(crowd); i++ {
			if woken := len(crowd[i].Wake) > 0; woken != (i == 20 || i == 21) {
				t.Errorf("%s: watch %d: woken %v", name, i, woken)
			}
		}
	}
}

func TestIndexOfOneAlternativeHidesNoEntryOfAnother(t *testing.T) {
	h := newFixture(t)
	h.addRooms(300)
	for _, field := range []string{"from", "members.u7"} {
		index, _ := tree.IndexQuery(tree.Path{"rooms"}, field)
		h.registry.AddIndex(index)
	}
	for _, format := range manyKeyFilters {
		for _, s := range h.crowd(20, format, Options{}) {
			if want, _ := s.Query().Eval(h.Applied.Tree()); h.value(s) != want.String() {
				t.Errorf("%v has %s, want %s", s.Query(), h.value(s), want)
			}
		}
	}
}

// resume replays the changes of s since a revision, and returns the revisions of the steps.
func (h *fixture) resume(s *Subscriber, since uint64) (steps []uint64) {
	ctx, session := history.NewReader(history.ReaderOptions{Applied: h.Applied}).Begin(h.tb.Context())
	defer session.End()
	latest, current, update, _ := h.registry.Take(s)
	replayer, err := Resume(ctx, session, s.Query(), since, h.registry.Span(ctx, session, s, update, since), current)
	if err != nil {
		h.tb.Fatal(err)
	}
	defer replayer.Close()
	err = replayer.Replay(ctx, Goal{Query: s.Query(), Revision: current.Revision(), Result: latest.Load()}, func(step Step) error {
		steps = append(steps, step.Revision)
		return nil
	})
	if err != nil {
		h.tb.Fatal(err)
	}
	return steps
}

func TestReplaySkipsTheChangesOfOtherWatches(t *testing.T) {
	h := newFixture(t)
	h.addRooms(30)
	s, since := h.crowd(20, manyKeyFilters[0], Options{})[19], h.Applied.Tree().Revision()
	for n, i := range []int{19, 1, 2, 18, 3, 19} {
		h.Set(room(i, "n"), int64(1+n))
	}
	if got, want := h.resume(s, since), []uint64{since + 1, since + 4, since + 6}; !slices.Equal(got, want) {
		t.Errorf("the replay has the revisions %v, want %v", got, want)
	}
}

// BenchmarkCrowdOfRooms measures, among n watches of 20,000 rooms, a write that concerns one or two of them, the start of
// a further watch, and a start that resumes after 500 writes.
func BenchmarkCrowdOfRooms(b *testing.B) {
	for _, filter := range []struct{ name, format string }{
		{"equality", `rooms[from = %d keyed] {n}`}, {"member", manyKeyFilters[0]}, {"or", manyKeyFilters[1]},
	} {
		for _, n := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("%s/watches=%d", filter.name, n), func(b *testing.B) {
				h := newFixture(b)
				h.addRooms(20_000)
				h.crowd(n, filter.format, Options{})
				writes := 0
				b.Run("write", func(b *testing.B) {
					for b.Loop() {
						writes++
						h.Set(room(writes%n, "n"), int64(writes))
						h.registry.Advance()
					}
				})
				b.Run("start", func(b *testing.B) {
					for i := 0; b.Loop(); i++ {
						h.registry.Unsubscribe(h.subscribe(h.query(filter.format, n+i%n), Options{}))
					}
				})
				b.Run("resume", func(b *testing.B) {
					since := h.Applied.Tree().Revision()
					for i := range 500 {
						writes++
						h.Set(room(n+i, "n"), int64(writes))
					}
					for i := 0; b.Loop(); i++ {
						s := h.subscribe(h.query(filter.format, n+i%500), Options{})
						h.resume(s, since)
						h.registry.Unsubscribe(s)
					}
				})
			})
		}
	}
}

func TestWatchOfMostEntriesGetsNoSlice(t *testing.T) {
	const format = `rooms[from = %d or to = -1] $count`
	for _, indexed := range []bool{false, true} {
		h := newFixture(t)
		h.addRooms(300)
		users := minCrowd
		if indexed {
			users = 20
		}
		x := h.crowd(users, format, Options{})[0].route.router
		for i := range 200 {
			h.Set(room(100+i, "to"), -1)
			if i != 100 && i != 199 {
				continue
			}
			h.registry.Advance()
			s := h.subscribe(h.query(format, 1000+i), Options{})
			if sliced := s.query.slice != nil; sliced != (i == 100) || h.value(s) != fmt.Sprint(i+1) || (x.index != nil) != indexed {
				t.Errorf("indexed %v: a watch of %d of 300 rooms counts %s; sliced: %v", indexed, i+1, h.value(s), sliced)
			}
		}
	}
}

func TestWatchesOutliveAKeyIndexThatNoLongerFits(t *testing.T) {
	const format = `rooms[members.u%d = true] $count`
	h := newFixtureWithin(t, 1<<20)
	h.addRooms(300)
	old := h.crowd(20, format, Options{})[19]
	if old.route.router.index == nil {
		t.Fatal("the crowd has no index")
	}
	h.addRooms(10_000)
	h.setValue(room(9000, "members"), setOf(19, 2))
	if h.value(old) != "3" || old.route.router.index != nil {
		t.Errorf("a running watch counts %s; indexed: %v", h.value(old), old.route.router.index != nil)
	}
	if got := h.value(h.subscribe(h.query(format, 20), Options{})); got != "3" {
		t.Errorf("a new watch counts %s", got)
	}
}

func TestIndexOfAnyFlagFindsTheEntriesOfALoneWatch(t *testing.T) {
	h := newFixture(t)
	h.addRooms(300)
	index, _ := tree.IndexQuery(tree.Path{"rooms"}, "members.u7")
	h.registry.AddIndex(index)
	s := h.subscribe(h.query(`rooms[members.all = true and members.u7 = true] $count`), Options{})
	if s.query.slice == nil || h.value(s) != "2" {
		t.Errorf("the watch counts %s; sliced: %v", h.value(s), s.query.slice != nil)
	}
}

// An index of sets of 40 costs as much as 40 scans, which a few watches never need.
func TestKeyIndexWaitsUntilTheScansHaveCostAsMuch(t *testing.T) {
	const members = 40
	h := newFixture(t)
	for i := range 400 {
		h.setValue(room(i, "members"), setOf(i, members-1))
	}
	x := h.crowd(30, manyKeyFilters[0], Options{})[0].route.router
	if x.index != nil {
		t.Errorf("the router has an index after %d scans", x.scans)
	}
	h.crowd(100, manyKeyFilters[0], Options{})
	if x.index == nil || x.scans != members {
		t.Errorf("%d routes have scanned the collection; indexed: %v", x.scans, x.index != nil)
	}
}

func TestScanFindsAllEntriesOfARouteThatHasTheFirstOnes(t *testing.T) {
	const format, first = `rooms[from = %d or to = -1 keyed] {n}`, fewSharedEntries + 20
	h := newFixture(t)
	h.addRooms(400)
	for i := range first {
		h.Set(tree.Path{"rooms", fmt.Sprint("a", i), "to"}, -1)
	}
	h.Set(room(99, "to"), -1) // the last entry
	s := h.crowd(minCrowd+1, format, Options{})[minCrowd]
	if found, skipped := s.route.scan(h.Applied.Tree()); found.listed || found.most || skipped != 398 {
		t.Errorf("the scan has skipped %d entries; listed %v, most %v", skipped, found.listed, found.most)
	}
	for n := range int64(2) {
		h.Set(room(99, "n"), n)
		if want, _ := s.Query().Eval(h.Applied.Tree()); h.value(s) != want.String() || want.Len() != first+2 || s.query.slice == nil {
			t.Errorf("the watch has %s, want %s; sliced: %v", h.value(s), want, s.query.slice != nil)
		}
	}
}
