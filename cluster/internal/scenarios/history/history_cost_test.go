package history

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// pastFixture is a cluster of one member with a map of users, written in ten parts.
type pastFixture struct {
	*clustertest.Cluster
	t     *testing.T
	node  *cluster.Node
	users int
}

func withPast(t *testing.T, users int, test func(f *pastFixture)) {
	budget := uint64(max(users*4000, 80<<20))
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		test(&pastFixture{c, t, c.Node("a"), users})
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = budget })
}

func (f *pastFixture) apply(op cluster.Op) uint64 {
	f.t.Helper()
	if _, err := f.node.Apply(f.t.Context(), op); err != nil {
		f.t.Fatal(err)
	}
	return f.node.Tree().Revision()
}

// setUsers gives all users a value, in the given number of revisions, and returns the last.
func (f *pastFixture) setUsers(value, revisions int) (last uint64) {
	for part := range revisions {
		users := make(map[string]int)
		for i := part; i < f.users; i += revisions {
			users[fmt.Sprint("u", i)] = value
		}
		last = f.apply(cluster.Set(scenarios.UsersPath, users))
	}
	return last
}

// leaveMemory removes all changes from the memory of the member, so that only its files have them.
func (f *pastFixture) leaveMemory() {
	if err := scenarios.Inside(f.node).TakeSnapshot(); err != nil {
		f.t.Fatal(err)
	}
	f.node = f.Restart("a")
	f.Advance(2 * time.Second) // the node verifies its files
}

// pauseCollector stops automatic garbage collections until the test ends. Readers share their work
// through weak pointers, so what they allocate would otherwise depend on when a collection runs.
func pauseCollector(t *testing.T) {
	percent := debug.SetGCPercent(-1)
	t.Cleanup(func() { debug.SetGCPercent(percent) })
}

func retainedHeap() int64 {
	runtime.GC() // the second collection empties the pools
	return int64(liveHeapMB() * 1e6)
}

func wantNoHistoryReserved(t *testing.T, node *cluster.Node) {
	t.Helper()
	if stats := scenarios.Inside(node).AccountStats(); scenarios.Inside(node).HistoryReserved() != 0 || stats.Waiting != 0 {
		t.Errorf("the account still has %+v", stats)
	}
}

// TestReconnectStormIsServedInTurn resumes many watches from before an update of all users.
func TestReconnectStormIsServedInTurn(t *testing.T) {
	tier.Long(t)
	watches, users := tier.Pick(20, 100), tier.Pick(10_000, 100_000)
	oneTree := tree.Internals.EstimateMemory(users, 16*users)
	type storm struct {
		name           string
		every, spread  bool
		query          func(i int) tree.Query
		treesAllocated int64 // the most that all watches together may allocate, or 0
	}
	all := func(int) tree.Query { return tree.Subtree(scenarios.UsersPath) }
	one := func(i int) tree.Query { return tree.Subtree(scenarios.UsersPath.Child(fmt.Sprint("u", i))) }
	pages := func(i int) tree.Query {
		return scenarios.ParseQuery(t, fmt.Sprintf(`{"_":"$value","offset":%d,"limit":20}`, i)).At(scenarios.UsersPath)
	}
	for w, where := range []string{"member", "mirror"} {
		for i, s := range []storm{
			{"the same query", false, false, all, 8},
			{"different revisions", false, true, all, 20},
			{"different pages", false, true, pages, 0},
			{"one user each", true, true, one, int64(4 + watches/5)}, // each reads the changes for itself
			{"every change", true, true, all, 0},
		} {
			t.Run(where+"/"+s.name, func(t *testing.T) {
				if i != 3*w {
					tier.Slow(t) // the fast tier runs one storm on each kind of node
				}
				if s.treesAllocated > 0 {
					pauseCollector(t)
				}
				withPast(t, users, func(f *pastFixture) {
					revisions := 10
					if s.spread {
						revisions = watches
					}
					since := f.setUsers(0, 10)
					last := f.setUsers(1, revisions)
					f.leaveMemory()
					node := f.node
					if where == "mirror" {
						node = f.Node(f.AddMirror())
					}
					// Room for three past trees makes the others wait.
					defer scenarios.Inside(node).OccupyAccount(3 * oneTree)()
					var synced, running sync.WaitGroup
					var excess atomic.Int64
					ctx, heap := testcluster.Within(f.t, time.Hour), retainedHeap()
					resume := func(i int) {
						options, from := []cluster.WatchOption{cluster.OnlyChanges()}, since
						if s.spread {
							from += uint64(i * 7 % revisions)
						}
						if s.every {
							options = append(options, cluster.EveryChange())
						}
						events, caughtUp := uint64(0), false
						for event, err := range node.Watch(ctx, s.query(i), append(options, cluster.Since(from))...) {
							if err != nil {
								if !caughtUp {
									f.t.Errorf("watch %d: %v", i, err)
									synced.Done()
								}
								return
							}
							stats := scenarios.Inside(node).AccountStats()
							excess.Store(max(excess.Load(), stats.Used.Total()-stats.Capacity))
							if !event.Synced {
								events++
								continue
							}
							now, before := event.Results()
							if event.Reset || event.Revision != last || s.every != now.Equal(before) && s.name != "different pages" ||
								s.name == "every change" && events != last-from {
								f.t.Errorf("watch %d from %d is at %d after %d events; reset: %t", i, from, event.Revision, events, event.Reset)
							}
							caughtUp = true
							synced.Done()
						}
					}
					allocated := scenarios.AllocatedBy(func() {
						synced.Add(watches)
						for i := range watches {
							running.Go(func() { resume(i) })
						}
						synced.Wait()
					})
					f.Advance(6 * time.Second) // the loaded segments expire
					retained := retainedHeap() - heap
					f.t.Logf("in past trees of %d bytes: allocated %.1f, beyond the capacity %.1f, retained %.2f", oneTree,
						float64(allocated)/float64(oneTree), float64(excess.Load())/float64(oneTree), float64(retained)/float64(oneTree))
					if s.treesAllocated > 0 && allocated > s.treesAllocated*oneTree {
						f.t.Error("the watches do not share their work")
					}
					if excess.Load() > 3*oneTree || retained > oneTree/2 && s.name != "different pages" || retained > 2*oneTree {
						f.t.Error("the watches take too much memory")
					}
					wantNoHistoryReserved(f.t, node)
					f.Advance(2 * time.Hour)
					running.Wait()
				})
			})
		}
	}
}

// TestResumeFromMemoryReservesItsChanges needs no past tree, but each consumer may list all differences.
func TestResumeFromMemoryReservesItsChanges(t *testing.T) {
	withPast(t, 5000, func(f *pastFixture) {
		old := f.setUsers(0, 1)
		f.setUsers(1, 1)
		for _, options := range [][]cluster.WatchOption{{cluster.Since(old)}, {cluster.Since(old), cluster.EveryChange()}} {
			for event, err := range f.node.Watch(f.t.Context(), tree.Subtree(scenarios.UsersPath), options...) {
				heap := retainedHeap()
				changes := event.Changes()
				if heap = retainedHeap() - heap; err != nil || len(changes) != f.users || scenarios.Inside(f.node).HistoryReserved() < heap {
					f.t.Errorf("%d changes take %d bytes, and %d are reserved: %v", len(changes), heap, scenarios.Inside(f.node).HistoryReserved(), err)
				}
				runtime.KeepAlive(changes)
				break
			}
		}
		wantNoHistoryReserved(f.t, f.node)
	})
}

// TestOldLeafCostsLittleAfterItsParentWasReloaded reads and lists one item among many that were removed.
func TestOldLeafCostsLittleAfterItsParentWasReloaded(t *testing.T) {
	tier.Long(t)
	pauseCollector(t)
	withPast(t, tier.Pick(60_000, 300_000), func(f *pastFixture) {
		old := f.setUsers(0, 10)
		f.apply(cluster.Remove(scenarios.UsersPath))
		f.setUsers(1, 10)
		f.leaveMemory()
		oneTree := tree.Internals.EstimateMemory(f.users, 16*f.users)
		for where, node := range map[string]*cluster.Node{"member": f.node, "mirror": f.Node(f.AddMirror())} {
			handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
			for _, test := range []struct {
				url, want string
				// most is what eight clients may allocate together.
				most int64
			}{
				{fmt.Sprint("/v1/state/users/u7?rev=", old), `"value":0`, oneTree},
				{"/v1/history?path=users.u7", `{"path":"users.u7","old":0}`, 3 * oneTree}, // without sharing, 8 times
			} {
				free := scenarios.Inside(node).OccupyAccount(2 * oneTree)
				var clients sync.WaitGroup
				allocated := scenarios.AllocatedBy(func() {
					for range 8 {
						clients.Go(func() {
							response := httptest.NewRecorder()
							handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://localhost"+test.url, nil))
							if response.Code != http.StatusOK || !strings.Contains(response.Body.String(), test.want) {
								f.t.Errorf("%s on the %s: %d %.300s", test.url, where, response.Code, response.Body)
							}
						})
					}
					clients.Wait()
				})
				if f.t.Logf("%s on the %s: %d bytes, for a subtree of %d", test.url, where, allocated, oneTree); allocated > test.most {
					f.t.Errorf("want at most %d bytes", test.most)
				}
				free()
				f.Advance(time.Minute)
				wantNoHistoryReserved(f.t, node)
			}
		}
	})
}

func TestListingsOfAHugeItemStayWithinTheAccount(t *testing.T) {
	withPast(t, tier.Pick(10_000, 300_000), func(f *pastFixture) {
		f.setUsers(0, 3)
		f.apply(cluster.Remove(scenarios.UsersPath))
		last := f.setUsers(1, 3)
		f.leaveMemory()
		oneTree := tree.Internals.EstimateMemory(f.users, 16*f.users)
		defer scenarios.Inside(f.node).OccupyAccount(2 * oneTree)()
		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() {
				listed := uint64(0)
				for change, err := range f.node.History(f.t.Context(), scenarios.UsersPath, 0) {
					// The client holds the removed items. One job may exceed the capacity.
					reserved, removal := scenarios.Inside(f.node).HistoryReserved(), !change.New.Exists()
					if listed++; err != nil || reserved > 5*oneTree || removal && reserved < change.Old.Memory() {
						f.t.Errorf("revision %d: %d bytes are reserved, for a subtree of %d: %v", change.Revision, reserved, oneTree, err)
					}
				}
				if listed != last {
					f.t.Errorf("listed %d of %d changes", listed, last)
				}
			})
		}
		clients.Wait()
		f.Advance(6 * time.Second) // the loaded segments expire
		wantNoHistoryReserved(f.t, f.node)
	})
}

// TestBlockedConsumerDelaysNoOtherReaderForGood lets a consumer hold all of the account.
func TestBlockedConsumerDelaysNoOtherReaderForGood(t *testing.T) {
	withPast(t, 5000, func(f *pastFixture) {
		old := f.setUsers(0, 2)
		f.setUsers(1, 3)
		f.leaveMemory()
		defer scenarios.Inside(f.node).OccupyAccount(0)()
		consume := func(loop string, err error) {
			if err == nil {
				_, err = f.node.TreeAt(testcluster.Within(f.t, time.Minute), old)
			}
			if err != nil {
				f.t.Errorf("within a loop of %s: %v", loop, err)
			}
		}
		request, end := f.node.BeginRequest(f.t.Context())
		defer end()
		for _, err := range f.node.History(request, scenarios.UsersPath, 0) {
			consume("History in a request", err)
		}
		for _, err := range f.node.History(f.t.Context(), scenarios.UsersPath, 0) {
			consume("History", err)
		}
		for _, options := range [][]cluster.WatchOption{{cluster.Since(old)}, {cluster.Since(old), cluster.EveryChange()}} {
			for event, err := range f.node.Watch(f.t.Context(), tree.Subtree(scenarios.UsersPath), options...) {
				if consume("Watch", err); event.Synced {
					break
				}
			}
		}
		f.Advance(time.Minute)
		wantNoHistoryReserved(f.t, f.node)
	})
}

// TestWatchThatKeepsUpDoesNotWaitForMemory blocks the account with a request that holds a past tree.
func TestWatchThatKeepsUpDoesNotWaitForMemory(t *testing.T) {
	tier.Long(t)
	withPast(t, 5000, func(f *pastFixture) {
		old := f.setUsers(0, 1)
		f.setUsers(1, 1)
		f.leaveMemory()
		var events atomic.Int64
		var running sync.WaitGroup
		ctx := testcluster.Within(f.t, time.Hour)
		running.Go(func() {
			for range f.node.Watch(ctx, tree.Subtree(scenarios.UsersPath), cluster.EveryChange(), cluster.OnlyChanges()) {
				events.Add(1)
			}
		})
		synctest.Wait()
		defer scenarios.Inside(f.node).OccupyAccount(0)()
		request, end := f.node.BeginRequest(ctx)
		if _, err := f.node.TreeAt(request, old); err != nil || scenarios.Inside(f.node).HistoryReserved() < 500_000 {
			f.t.Fatalf("the past tree is not reserved: %+v, %v", scenarios.Inside(f.node).AccountStats(), err)
		}
		var writers sync.WaitGroup
		for i := range 200 {
			writers.Go(func() { f.apply(cluster.Set(scenarios.UsersPath.Child(fmt.Sprint("u", i*23)), 2)) })
		}
		writers.Wait()
		if synctest.Wait(); events.Load() != 201 {
			f.t.Errorf("%d events; the account has %+v", events.Load(), scenarios.Inside(f.node).AccountStats())
		}
		end()
		wantNoHistoryReserved(f.t, f.node)
		f.Advance(2 * time.Hour)
		running.Wait()
	})
}
