package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// The oracle is the narrowing that a reader applies to a loaded segment.
func TestPathFilterMissesNoWrite(t *testing.T) {
	unaffected, skipped := 0, 0
	for seed := range uint64(tier.Pick(60, 2000)) {
		random := rand.New(rand.NewPCG(seed, 5))
		key := func() string { return []string{"0", "1", "a", "b", "c", strings.Repeat("k", 200)}[random.IntN(6)] }
		path := func(least int) (p tree.Path) {
			for range least + random.IntN(4) {
				p = append(p, key())
			}
			return p
		}
		var value func(depth int) tree.Value
		value = func(depth int) tree.Value {
			switch kind := random.IntN(5); {
			case depth == 0 || kind == 0:
				return tree.IntValue(random.Int64())
			case kind == 1:
				return tree.ArrayValue(value(depth-1), value(depth-1))
			}
			members := make(map[string]tree.Value)
			for range random.IntN(3) {
				members[key()] = value(depth - 1)
			}
			return tree.ObjectValue(members)
		}
		state := tree.New()
		for range 12 {
			var seg segment
			for range 1 + random.IntN(5) {
				edit, p := state.Edit(), path(0)
				tree.Internals.KeepJournal(edit)
				// A write that does not suit its path fails, and leaves nothing in the journal.
				switch random.IntN(6) {
				case 0:
					_ = edit.Delete(p)
				case 1:
					_ = edit.Replace(p, value(2))
				case 2:
					_ = edit.Set(p, tree.ArrayValue(value(1), value(1)))
					_ = edit.Splice(p, random.IntN(3), tree.ArrayValue(value(1)))
				default:
					_ = edit.Set(p, value(2))
				}
				seg.add(fsm.Change{Revision: seg.last + 1, Writes: tree.Internals.Journal(edit)})
				state = edit.Tree()
			}
			filter := newPathFilter(seg, new(pathFilter))
			for range 20 {
				p := path(0)
				switch affected, may := affects(t, seg, p), filter.mayAffect(p); {
				case affected && !may:
					t.Fatalf("seed %d: a filter lacks %v", seed, p)
				case !may:
					skipped++
					fallthrough
				case !affected:
					unaffected++
				}
			}
		}
	}
	if skipped == 0 || skipped < unaffected*2/3 {
		t.Errorf("the filters exclude %d of %d unaffected paths", skipped, unaffected)
	}
}

// affects reports whether a reader of p finds a write in seg.
func affects(t *testing.T, seg segment, p tree.Path) bool {
	for change := range seg.changes() {
		writes, expelled, err := change.split(nil)
		if err != nil {
			t.Fatal(err)
		}
		data, err := Scope{p}.narrow(change.head(), writes, expelled, func(int) error { return nil })
		if err != nil {
			t.Fatal(err)
		}
		if data != nil {
			return true
		}
	}
	return false
}

// writeNeighbors writes a record at the beginning and in the middle of a history in which its siblings are busy.
// Half of their writes are merges into the parent. It returns the revisions of the record, newest first.
func writeNeighbors(s *source, record tree.Path, changes int) (revisions []uint64) {
	for i := range changes {
		key, value := fmt.Sprint("k", i), tree.StringValue(fmt.Sprint(i, strings.Repeat("x", 60)))
		switch {
		case i%(changes/2) == 0:
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: record, Value: value})
			revisions = slices.Insert(revisions, 0, s.revision())
		case i%2 == 0:
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: record[:1].Child(key), Value: value})
		default:
			s.do(protocol.Operation{Kind: protocol.OpSet, Path: record[:1], Value: tree.ObjectValue(map[string]tree.Value{key: value})})
		}
	}
	return revisions
}

func TestHistoryOfARecordLoadsOnlyItsSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read, record := new(atomic.Int64), tree.Path{"items", "quiet"}
		files := countedFiles{inMemory(), read}
		n := newNode(t, files)
		s := newSource(t, n)
		want := writeNeighbors(s, record, 1800)
		n.store.Sync()
		list := func(n *node) (share float64) {
			t.Helper()
			before := read.Load()
			got := n.listPage(s, record, s.revision()+1, 10)
			if !slices.Equal(got, want) {
				t.Fatalf("the history has the revisions %v, want %v", got, want)
			}
			return float64(read.Load()-before) / float64(n.store.Stats().Bytes)
		}
		// Two of about 14 files have the record. The bound leaves room for false positives, which depend on a random seed.
		const most = 0.6
		share := list(n)
		if share > most {
			t.Errorf("the listing reads %.0f%% of the history", 100*share)
		}
		restarted := newNode(t, files)
		restarted.install(s.Machine.State())
		first, second := list(restarted), list(restarted)
		if first < 0.9 || second > most {
			t.Errorf("after a restart, two listings read %.0f%% and %.0f%% of the history", 100*first, 100*second)
		}
	})
}

func TestFiltersAreChargedAndYield(t *testing.T) {
	const capacity = 1 << 20
	n := newNode(t, inMemory())
	memory := account.New(capacity, nil)
	n.store.filters.account = memory
	held := func() int64 { return memory.Stats().Used[account.History] }
	s := newSource(t, n)
	n.store.opt.Bytes = 16 << 20
	write := func(files int) {
		for range files {
			members := make(map[string]tree.Value)
			for i := range 1000 {
				members[fmt.Sprint("key ", i)] = tree.IntValue(int64(s.revision()))
			}
			s.do(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"items"}, Value: tree.ObjectValue(members)})
			n.store.Sync()
		}
	}
	write(40)
	const limit = capacity / cacheShare / filterShare
	if held() != n.store.filters.bytes || held() > limit || held() < limit*3/4 {
		t.Fatalf("the account has %d bytes for filters of %d, with a limit of %d", held(), n.store.filters.bytes, limit)
	}
	other := memory.Begin()
	other.Charge(account.Queries, capacity/2)
	n.tick()
	if held() > limit/2 || held() == 0 {
		t.Errorf("the filters keep %d bytes beside work that takes half of the account", held())
	}
	other.End()
	n.has(s, 0)
	n.store.giveUp(s.revision())
	if held() != 0 || len(n.store.filters.entries) != 0 {
		t.Errorf("%d filters and %d bytes outlive their files", len(n.store.filters.entries), held())
	}
}
