package history

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const crowdCapacity = 128 << 20

// crowd is a node with a cache, and a history whose files count the bytes that are read.
type crowd struct {
	*node
	source *source
	read   atomic.Int64
	stored int64
}

func recordPath(i int) tree.Path { return tree.Path{"items", fmt.Sprint(i % 300)} }

func newCrowd(t *testing.T, changes int, mirror bool) *crowd {
	c := new(crowd)
	member := newNode(t, countedFiles{inMemory(), &c.read})
	member.store.opt.Bytes = int64(changes) * 3000
	c.node, c.source = member, newSource(t, member)
	for i := range changes {
		c.source.do(protocol.Operation{Kind: protocol.OpPut, Path: recordPath(i), Value: tree.StringValue(fmt.Sprint(i, strings.Repeat("x", 1000)))})
	}
	member.store.Sync()
	c.stored = member.store.Stats().Bytes
	if mirror {
		c.node = newNode(t, inMemory())
		c.Store, c.peers["member"] = nil, member
		c.publish(c.source.Machine.State())
		c.SetReach(member.Reach())
	}
	c.Account = account.New(crowdCapacity, nil)
	c.cache.account = c.Account
	return c
}

func (c *crowd) checkTreeAt(revision uint64, path tree.Path) {
	got, err := c.treeAt(revision, path)
	if err != nil || got.Digest() != tree.Internals.Extract(c.source.states[revision].Tree, revision, path).Digest() {
		c.t.Errorf("%v is wrong at revision %d: %v", path, revision, err)
	}
}

func (c *crowd) checkReplay(revision uint64, path tree.Path) {
	ctx, session := c.Begin(c.t.Context())
	defer session.End()
	draft, err := session.Rewind(ctx, revision, Scope{path}, nil)
	if err != nil {
		c.t.Error(err)
		return
	}
	var got, want []uint64
	for change, failure := range draft.Changes(ctx, revision, c.source.revision()) {
		got, err = append(got, change.Revision), errors.Join(err, failure)
	}
	for _, state := range c.source.states[revision+1:] {
		if (Scope{path}).overlaps(state.Changes[0].Writes[0].Path) {
			want = append(want, state.Tree.Revision())
		}
	}
	if err != nil || !slices.Equal(got, want) {
		c.t.Errorf("the replay of %v from %d has %d changes, want %d: %v", path, revision, len(got), len(want), err)
	}
}

func (c *crowd) held() int64 { return c.Account.Stats().Used[account.History] }

func TestReadersReadEachFileOnce(t *testing.T) {
	for _, test := range []struct{ mirror, together bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCrowd(t, tier.Pick(600, 5000), test.mirror)
				var readers sync.WaitGroup
				for i := range tier.Pick(20, 300) {
					revision, path := uint64(1+i*37%500), recordPath(i)
					if i%10 == 9 {
						path = path[:1]
					}
					readers.Go(func() { c.checkTreeAt(revision, path) })
					readers.Go(func() { c.checkReplay(revision, path) })
					if !test.together {
						readers.Wait()
						if time.Sleep(2 * sweepInterval); i%10 == 0 {
							runtime.GC()
						}
					}
				}
				readers.Wait()
				for range scansPerIndex { // the readers of single records may have skipped the last segment
					c.checkReplay(c.source.revision()-1, tree.Path{"items"})
				}
				if t.Logf("read %d of %d bytes", c.read.Load(), c.stored); c.read.Load() > c.stored || c.held() < c.read.Load()*9/10 {
					t.Errorf("want each file read once and in the account, which has %d bytes", c.held())
				}
				if c.cache.indexForScan(c.cached(c.source.revision())) == nil {
					t.Error("the segment that all have scanned has no index")
				}
				if time.Sleep(cacheTime + 2*sweepInterval); c.held() != 0 || c.cached(c.source.revision()) != nil {
					t.Errorf("%d bytes stay without readers", c.held())
				}
			})
		})
	}
}

func TestCacheYieldsToOtherWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t, 100, false)
		c.checkReplay(1, nil)
		job, before := c.Account.Begin(), c.held()
		job.Record(account.Watches, crowdCapacity-before)
		time.Sleep(2 * sweepInterval)
		if c.checkReplay(1, nil); before == 0 || c.held() > before/cacheShare {
			t.Errorf("the cache has %d of %d bytes in a full account", c.held(), before)
		}
		job.End()

		c.checkReplay(1, nil)
		c.Account.Begin().Charge(account.Queries, crowdCapacity/2)
		began := time.Now()
		if err := c.Account.Begin().Reserve(t.Context(), account.Queries, crowdCapacity/2); err != nil || time.Since(began) > 2*sweepInterval {
			t.Errorf("a query waited %v for the cache's memory: %v", time.Since(began), err)
		}
	})
}

func TestAccountShedsTheCacheRepeatedly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t, 100, false)
		c.Account = account.New(crowdCapacity, c.Applied)
		c.cache.account = c.Account
		for round := range 2 {
			c.checkReplay(1, nil)
			time.Sleep(cacheTime/2 + sweepInterval/3) // between two sweeps, so only shedding can empty the cache
			job := c.Account.Begin()
			job.Charge(account.Queries, 2*crowdCapacity)
			ctx, cancel := context.WithCancel(t.Context())
			go c.Account.Run(ctx, account.MonitorOptions{StateLimit: crowdCapacity, Log: hclog.NewNullLogger()})
			time.Sleep(time.Millisecond)
			if shed := c.Account.Stats().Shed; shed != 0 || c.held() != 0 || c.cached(c.source.revision()) != nil {
				t.Errorf("round %d: %d jobs were shed, and the cache has %d bytes", round, shed, c.held())
			}
			cancel()
			job.End()
		}
	})
}

func TestAccountShedsTheCacheBeforeALargerRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t, 100, false)
		c.Account = account.New(crowdCapacity, c.Applied)
		c.cache.account = c.Account
		c.checkReplay(1, nil)
		job := c.Account.Begin()
		job.Charge(account.Queries, crowdCapacity*9/8) // the most that the account tolerates
		job.OnShed(func(error) { t.Error("the request was shed") })
		go c.Account.Run(t.Context(), account.MonitorOptions{StateLimit: crowdCapacity, Log: hclog.NewNullLogger()})
		if time.Sleep(time.Millisecond); c.held() != 0 {
			t.Errorf("the cache has %d bytes", c.held())
		}
	})
}

func TestStoredSegmentIsLoadedWhileOthersWaitForAPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, other := newNode(t, inMemory()), newNode(t, inMemory())
		n.peers["other"] = other
		other.down.Store(true)
		s := newSource(t)
		for i := range 20 {
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: recordPath(i), Value: tree.IntValue(1)})
		}
		n.install(s.states[19])
		n.apply(s.states[20])
		n.store.Sync()
		load := func(revision uint64) error {
			ctx, session := n.Begin(t.Context())
			defer session.End()
			_, err := session.sharedSegment(ctx, revision, new(session.NewReservation()))
			return err
		}
		for revision := range uint64(10) {
			go func() { _ = load(1 + revision) }()
		}
		synctest.Wait()
		began := time.Now()
		if err := load(20); err != nil || time.Since(began) > 0 {
			t.Errorf("loading a stored segment took %v: %v", time.Since(began), err)
		}
	})
}

func TestCacheServesNoDroppedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t, 100, false)
		c.checkReplay(1, nil)
		c.store.giveUp(50)
		c.beginsAt(c.source, 50)
	})
}

func TestReaderOfALaterRevisionStartsAtACheckpoint(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // trees are shared through weak pointers
	c := newCrowd(t, 3*checkpointRevisions, false)
	c.cache.account = nil // so that the bytes read show the work
	c.checkTreeAt(400, tree.Path{"items"})
	first := c.read.Swap(0)
	if c.checkTreeAt(450, tree.Path{"items"}); c.read.Load() > first/2 {
		t.Errorf("the second reader read %d bytes, and the first %d", c.read.Load(), first)
	}
}

func TestPathIndexFindsTheChangesOfAScope(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	path := func(least int) (p tree.Path) {
		for range least + random.IntN(4) {
			p = append(p, fmt.Sprint("k", random.IntN(8)))
		}
		return p
	}
	s := newSource(t)
	var seg segment
	for i := range 300 {
		value := tree.ObjectValue(map[string]tree.Value{"n": tree.IntValue(int64(i))})
		s.do(protocol.Operation{Kind: protocol.OpSet, Path: path(min(i%50, 1)), Value: value}, protocol.Operation{Kind: protocol.OpPut, Path: path(2), Value: value})
		seg.add(s.states[i+1].Changes[0])
	}
	index, visited, needed := newPathIndex(seg), 0, 0
	for i := range 200 {
		scope := Scope{path(min(i, 1)), path(2)}.normal()
		found := slices.Collect(index.changes(seg, scope))
		visited += len(found)
		outside := func(c storedChange) bool {
			return !slices.ContainsFunc(s.states[c.revision].Changes[0].Writes, func(w tree.Write) bool { return scope.overlaps(w.Path) })
		}
		want := slices.DeleteFunc(slices.Collect(seg.changes()), outside)
		needed += len(want)
		if !slices.EqualFunc(slices.DeleteFunc(found, outside), want, func(a, b storedChange) bool { return a.revision == b.revision && slices.Equal(a.data, b.data) }) {
			t.Fatalf("the index and a scan differ for %v", scope)
		}
	}
	if needed == 0 || visited > 2*needed {
		t.Errorf("the readers visit %d changes, and need %d", visited, needed)
	}
}
