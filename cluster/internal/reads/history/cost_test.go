package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// countedFiles counts the bytes that are read.
type countedFiles struct {
	Files
	read *atomic.Int64
}

func (f countedFiles) Read(name string, offset int64, buffer []byte) ([]byte, error) {
	data, err := f.Files.Read(name, offset, buffer)
	f.read.Add(int64(len(data)))
	return data, err
}

func memStats() (stats runtime.MemStats) {
	runtime.ReadMemStats(&stats)
	return stats
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	return int64(memStats().HeapAlloc)
}

// listPage returns the revisions of up to limit changes before the given one, and checks their trees.
func (n *node) listPage(s *source, path tree.Path, before uint64, limit int) (revisions []uint64) {
	ctx, session := n.Begin(n.t.Context())
	defer session.End()
	err := session.Backward(ctx, 0, before-1, Scope{path}, func(step Step) bool {
		if tree.Internals.Extract(step.Before, 0, path).Digest() != tree.Internals.Extract(s.states[step.Revision-1].Tree, 0, path).Digest() {
			n.t.Errorf("%v is wrong before revision %d", path, step.Revision)
		}
		revisions = append(revisions, step.Revision)
		return len(revisions) < limit
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return revisions
}

func TestPageOfTheHistoryCostsWhatItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 100
		changes, read := tier.Pick(8000, 80_000), new(atomic.Int64)
		n := newNode(t, countedFiles{inMemory(), read})
		s := newSource(t, n)
		hot := tree.Path{"hot"}
		for i := range changes {
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: hot.Child("count"), Value: tree.IntValue(int64(i))})
		}
		n.store.Sync()
		page := func(path tree.Path, before uint64) (revisions []uint64, allocations uint64, bytes int64) {
			start, bytes := memStats().Mallocs, read.Load()
			revisions = n.listPage(s, path, before, limit)
			return revisions, memStats().Mallocs - start, read.Load() - bytes
		}
		_, first, _ := page(hot, s.revision()+1)
		check := func(path tree.Path, before uint64) {
			t.Helper()
			revisions, allocations, bytes := page(path, before)
			if len(revisions) != limit || revisions[0] != before-1 || revisions[limit-1] != before-limit {
				t.Fatalf("the page of %v before %d has %v", path, before, revisions)
			}
			if allocations > 2*first || bytes > 5*testBytes/segmentsPerLimit {
				t.Fatalf("the page of %v before %d takes %d allocations and reads %d bytes; the first takes %d", path, before, allocations, bytes, first)
			}
		}
		for before := s.revision() + 1; before > limit; before -= limit {
			if check(hot, before); before%1000 == 1 {
				runtime.GC()
			}
		}
		// The page of a leaf is cheap even without the previous one.
		for _, before := range []uint64{200, s.revision() / 2, 777} {
			check(hot.Child("count"), before)
		}
	})
}

// randomChanges writes and removes many small items, nested ones and long strings under "items".
func randomChanges(s *source, random *rand.Rand) {
	const keys = 20_000
	values := []func() tree.Value{
		func() tree.Value { return tree.IntValue(random.Int64()) },
		func() tree.Value {
			return tree.StringValue(fmt.Sprint(random.Int(), strings.Repeat("x", random.IntN(200))))
		},
		func() tree.Value {
			return tree.ObjectValue(map[string]tree.Value{"n": tree.IntValue(random.Int64()), "tags": tree.ArrayValue(tree.StringValue("a"), tree.IntValue(1))})
		},
	}
	value := values[random.IntN(len(values))]
	set := func(count int) {
		members := make(map[string]tree.Value)
		for range count {
			members[fmt.Sprint("k", random.IntN(keys))] = value()
		}
		s.do(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"items"}, Value: tree.ObjectValue(members)})
	}
	set(keys / 2)
	for range 8 {
		switch random.IntN(6) {
		case 0:
			s.do(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"items"}})
			set(keys / 2)
		case 1, 2:
			for range 300 {
				set(1)
			}
		default:
			set(1 + random.IntN(keys/4))
		}
	}
}

// TestReservationsMatchTheHeap measures readers at random points of a rewind, a replay and a listing.
func TestReservationsMatchTheHeap(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(1, 40)) {
		random := rand.New(rand.NewPCG(seed, 39))
		n := newNode(t, inMemory())
		n.Account, n.store.opt.Bytes = account.New(1<<40, nil), 16<<20
		n.cache.account = n.Account
		s := newSource(t, n)
		randomChanges(s, random)
		n.store.Sync()
		ctx, session := n.Begin(t.Context())
		scope, base := []Scope{nil, {{"items"}}}[seed%2], liveHeap()
		compare := func(what string, revision uint64) {
			heap, reserved := liveHeap()-base, n.Account.Stats().Used[account.History]
			if t.Logf("seed %d, %s at %d: heap %d, reserved %d", seed, what, revision, heap, reserved); heap > reserved*5/4+128<<10 || reserved > 5*heap+1<<20 {
				t.Error("the reservations are far from the heap")
			}
		}
		sampled := func(revision uint64) bool {
			return random.IntN(200) == 0 || s.states[revision].Changes[0].Bytes() > 300_000
		}
		from := 1 + random.Uint64N(s.revision()/2+1)
		draft, err := session.Rewind(ctx, from, scope, nil)
		if err != nil {
			t.Fatal(err)
		}
		compare("rewind", from)
		for change, err := range draft.Changes(ctx, from, s.revision()) {
			before := draft.Tree()
			for _, write := range change.Writes {
				err = errors.Join(err, draft.Redo(ctx, write))
			}
			if err != nil {
				t.Fatal(err)
			}
			if draft.Tree(); sampled(change.Revision) {
				compare("replay", change.Revision)
			}
			runtime.KeepAlive(before)
		}
		draft.Close()
		err = session.Backward(ctx, 0, s.revision(), scope, func(step Step) bool {
			if sampled(step.Revision) {
				compare("listing", step.Revision)
			}
			runtime.KeepAlive(step)
			return true
		})
		n.cache.clear()
		if used := n.Account.Stats().Used.Total(); err != nil || used != 0 {
			t.Errorf("seed %d: %d bytes are still reserved: %v", seed, used, err)
		}
		session.End()
		runtime.KeepAlive(s)
	}
}

func TestMembersWithoutFreeMemoryFetchFromEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, inMemory()), newNode(t, inMemory())
		a.peers, b.peers = map[string]*node{"b": b}, map[string]*node{"a": a}
		a.Account, b.Account = account.New(1, nil), account.New(1, nil)
		a.store.opt.Bytes, b.store.opt.Bytes = 16<<20, 16<<20 // so that the changes stay in the open segments
		s := newSource(t, a)
		s.write(100)
		b.install(s.states[100])
		s.nodes = []*node{b}
		s.write(100)
		a.install(s.states[200])
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var overdrawn, readers sync.WaitGroup
		overdrawn.Add(2)
		for _, n := range []*node{a, b} {
			ctx, session := n.Begin(ctx)
			defer session.End()
			readers.Go(func() {
				if err := account.JobOf(ctx).Reserve(ctx, account.History, 1<<20); err != nil {
					t.Error(err)
				}
				overdrawn.Done()
				overdrawn.Wait()
				if draft, err := session.Rewind(ctx, 1, nil, nil); err != nil || draft.Tree().Digest() != s.states[1].Tree.Digest() {
					t.Errorf("revision 1 is wrong or missing: %v", err)
				}
			})
		}
		readers.Wait()
	})
}
