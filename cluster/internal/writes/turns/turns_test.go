package turns_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const ms = time.Millisecond

var hot = tree.Path{"counters", "hot"}

// inRegion runs a test with 2 ms links and disks. nodes has the leader, two followers and a mirror.
func inRegion(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node), tune ...func(*cluster.Config)) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(2*ms, 2*ms)
		var nodes []*cluster.Node
		for _, id := range slices.Concat([]string{c.Leader()}, c.Followers(), []string{c.AddMirror()}) {
			nodes = append(nodes, c.Node(id))
			if _, err := c.Node(id).Put(t.Context(), hot, 0); err != nil {
				t.Fatal(err)
			}
		}
		c.Converged()
		test(t, c, nodes)
	}, tune...)
}

// add returns a transaction that increments each path by reading it.
func add(paths ...tree.Path) func(*cluster.Tx) error {
	return func(tx *cluster.Tx) error {
		for _, path := range paths {
			value, _ := tx.Get(path)
			if err := tx.Put(path, value.Int()+1); err != nil {
				return err
			}
		}
		return nil
	}
}

func must(t *testing.T, node *cluster.Node, run func(*cluster.Tx) error) {
	t.Helper()
	if _, err := node.Transact(t.Context(), run); err != nil {
		t.Error(err)
	}
}

// together calls f concurrently, and returns how long all calls took.
func together(n int, f func(i int)) time.Duration {
	var calls sync.WaitGroup
	began := time.Now()
	for i := range n {
		calls.Go(func() { f(i) })
	}
	calls.Wait()
	return time.Since(began)
}

// loop lets n callers repeat f for a time. It returns how many calls each completed, and the longest call.
func loop(n int, d time.Duration, f func(i int)) ([]int, time.Duration) {
	counts, longest, end := make([]int, n), make([]time.Duration, n), time.Now().Add(d)
	together(n, func(i int) {
		for began := time.Now(); began.Before(end); began = time.Now() {
			f(i)
			counts[i], longest[i] = counts[i]+1, max(longest[i], time.Since(began))
		}
	})
	return counts, slices.Max(longest)
}

func wantCount(t *testing.T, c *clustertest.Cluster, want int) {
	t.Helper()
	if item, _ := c.Converged().Get(hot); item.Value().Int() != int64(want) {
		t.Errorf("the counter is %v, want %d", item.Value(), want)
	}
}

func TestEveryNodeGetsItsShareOfAHotKey(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		seconds := tier.Pick(2, 8)
		counts, _ := loop(4, time.Duration(seconds)*time.Second, func(i int) { must(t, nodes[i], add(hot)) })
		if t.Log(counts); slices.Min(counts) < 250*seconds/8 {
			t.Errorf("the nodes made %v updates in %d s", counts, seconds)
		}
		wantCount(t, c, counts[0]+counts[1]+counts[2]+counts[3])
	})
}

func TestNoShapeOfTransactionStarvesOnAMirror(t *testing.T) {
	tier.Long(t)
	other := tree.Path{"counters", "other"}
	after := func(read func(*cluster.Tx), then ...tree.Path) func(*cluster.Tx) error {
		return func(tx *cluster.Tx) error { read(tx); return add(then...)(tx) }
	}
	readsParent := after(func(tx *cluster.Tx) { tx.Get(hot[:1]) }, tree.Path{"sum"})
	rewritesParent := func(tx *cluster.Tx) error {
		value, _ := tx.Get(hot)
		return tx.Put(hot[:1], map[string]int64{"hot": value.Int() + 1})
	}
	for name, runs := range map[string][3]func(*cluster.Tx) error{
		"two hot keys":        {add(hot), add(other), add(hot, other)},
		"opposite orders":     {add(hot, other), add(other, hot), add(hot, other)},
		"reads the parent":    {add(hot), add(other), readsParent},
		"parent is rewritten": {rewritesParent, rewritesParent, add(hot)},
		"query":               {add(hot), add(other), after(func(tx *cluster.Tx) { tx.Query(tree.Subtree(hot[:1])) }, tree.Path{"sum"})},
		"read-only":           {add(hot), add(hot), after(func(tx *cluster.Tx) { tx.Get(hot) })},
		"takes 50 ms":         {add(hot), add(hot), after(func(*cluster.Tx) { time.Sleep(50 * ms) }, hot)},
	} {
		t.Run(name, func(t *testing.T) {
			inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
				nodes = slices.Delete(nodes, 2, 3)
				if counts, longest := loop(3, 700*ms, func(i int) { must(t, nodes[i], runs[i]) }); longest > 300*ms {
					t.Errorf("a call took %v, and the callers completed %v", longest, counts)
				}
			})
		})
	}
}

func TestConflictsOnDifferentKeysDoNotWaitForEachOther(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		one := together(2, func(int) { must(t, nodes[1], add(hot)) })
		many := together(200, func(i int) { must(t, nodes[1], add(tree.Path{"many", fmt.Sprint(i / 2)})) })
		// The scheduler can split the calls over a few more commits. Keys that waited for each other would take 50 times as long.
		if t.Log(one, many); many > 5*one {
			t.Errorf("one key took %v, and 100 keys %v", one, many)
		}
	})
}

func TestEachCallOfATurnKeepsItsRevisionAuthorErrorAndEvent(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		const calls, stock = 600, 550
		soldOut, since := errors.New("sold out"), nodes[0].Tree().Revision()
		var attempts atomic.Int64
		var buyers sync.Map
		took := together(calls, func(i int) {
			seen, author := 0, fmt.Sprint("buyer-", i)
			revision, err := cluster.NewRef[int](nodes[i%4], hot).Update(cluster.WithAuthor(t.Context(), author), func(sold int) (int, error) {
				attempts.Add(1)
				if seen = sold; sold == stock {
					return 0, soldOut
				}
				return sold + 1, nil
			})
			if err == nil {
				buyers.Store(revision, fmt.Sprint(author, " ", seen+1))
			} else if err != soldOut {
				t.Error(err)
			}
		})
		if t.Log(attempts.Load(), took); attempts.Load() > 3*calls {
			t.Errorf("%d calls made %d attempts", calls, attempts.Load())
		}
		wantCount(t, c, stock)
		events, authors := 0, map[uint64]string{}
		for change, err := range nodes[1].History(t.Context(), hot, 0) {
			if err != nil {
				t.Fatal(err)
			}
			authors[change.Revision] = change.Author
		}
		for event, err := range nodes[1].Watch(t.Context(), tree.Subtree(hot), cluster.EndWhenSlow(), cluster.Since(since)) {
			if want, _ := buyers.Load(event.Revision); err != nil || want != fmt.Sprint(authors[event.Revision], " ", event.Value.Int()) {
				t.Fatalf("got %+v, %v; want %v", event, err, want)
			}
			if events++; events == stock {
				break
			}
		}
	})
}

func TestSteadyUpdatesOfOneKeyAreFastOnEveryNode(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		took := make([]time.Duration, 400*tier.Pick(2, 10))
		together(len(took), func(i int) {
			time.Sleep(time.Duration(i) * time.Second / 400)
			took[i] = together(1, func(int) { increment(t, nodes[i%4]) })
		})
		slices.Sort(took)
		p99 := took[len(took)*99/100]
		if t.Log(p99); p99 > 100*ms {
			t.Errorf("the p99 latency is %v", p99)
		}
		wantCount(t, c, len(took))
	})
}

func TestTroubledCallerDelaysTheOthersBriefly(t *testing.T) {
	for name, trouble := range map[string]func(t *testing.T, c *clustertest.Cluster, node *cluster.Node, cancel func()){
		"slow":      func(*testing.T, *clustertest.Cluster, *cluster.Node, func()) { time.Sleep(5 * time.Second) },
		"nested":    func(t *testing.T, _ *clustertest.Cluster, node *cluster.Node, _ func()) { must(t, node, add(hot)) },
		"cancelled": func(_ *testing.T, _ *clustertest.Cluster, _ *cluster.Node, cancel func()) { cancel() },
		"panics":    func(*testing.T, *clustertest.Cluster, *cluster.Node, func()) { panic("in the function") },
		"dead":      func(_ *testing.T, c *clustertest.Cluster, _ *cluster.Node, _ func()) { c.Kill(c.Mirrors()[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
				var troubled sync.WaitGroup
				runs, callers := 0, 4
				if name == "dead" {
					callers = 3
				}
				troubled.Go(func() {
					defer func() { _ = recover() }()
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					time.Sleep(100 * ms)
					_, _ = nodes[3].Transact(ctx, func(tx *cluster.Tx) error {
						if runs++; runs == 2 { // the first run precedes the turn
							trouble(t, c, nodes[3], cancel)
						}
						return add(hot)(tx)
					})
				})
				_, longest := loop(callers, 800*ms, func(i int) { must(t, nodes[i], add(hot)) })
				if troubled.Wait(); longest > 600*ms || runs < 2 {
					t.Errorf("a call took %v beside %d runs", longest, runs)
				}
			})
		})
	}
}

func TestRevisionsInATurnAreReal(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		loop(9, 300*ms, func(i int) {
			var revision uint64
			var seen tree.Value
			must(t, nodes[1], func(tx *cluster.Tx) error {
				if seen, _ = tx.Get(hot); i%3 == 0 {
					revision = tx.Revision()
				}
				return add(hot)(tx)
			})
			if revision == 0 {
				return
			}
			past, err := nodes[1].TreeAt(t.Context(), revision)
			if err != nil {
				t.Error(err)
			} else if item, _ := past.Get(hot); !item.Value().Equal(seen) {
				t.Errorf("a call saw %v at revision %d, which has %v", seen, revision, item.Value())
			}
		})
	})
}

func TestTransfersInTurnsKeepTheSumUnderFaults(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		account := func(i int) tree.Path { return tree.Path{"accounts", fmt.Sprint(i % 4)} }
		var clients sync.WaitGroup
		var done atomic.Int64
		clients.Go(func() {
			loop(16, time.Duration(tier.Pick(1, 10))*time.Second, func(i int) {
				ctx, cancel := context.WithTimeout(t.Context(), ms+rand.N(200*ms))
				defer cancel()
				from := rand.N(4)
				to := from + 1 + rand.N(3)
				if i == 0 { // a writer that takes no turns
					_, _ = nodes[1].Apply(ctx, cluster.Add(account(from), -1), cluster.Add(account(to), 1))
					<-ctx.Done()
					return
				}
				_, err := nodes[i%4].Transact(ctx, func(tx *cluster.Tx) error {
					balance, _ := tx.Get(account(from))
					return errors.Join(tx.Put(account(from), balance.Int()-1), add(account(to))(tx))
				})
				if err != nil {
					<-ctx.Done()
				} else {
					done.Add(1)
				}
			})
		})
		time.Sleep(400 * ms)
		if err := nodes[0].TransferLeadership(t.Context(), ""); err != nil {
			t.Error(err)
		}
		clients.Wait()
		accounts, _ := c.Converged().Get(account(0)[:1])
		sum := int64(0)
		for _, balance := range accounts.Children() {
			sum += balance.Value().Int()
		}
		if sum != 0 || done.Load() < 50 {
			t.Errorf("after %d transfers the accounts are %v", done.Load(), accounts.Value())
		}
	})
}

func TestTurnsWorkAtTheMemoryLimit(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		for i, size := 0, 1<<18; size > 0; i++ {
			if _, err := nodes[0].Put(t.Context(), tree.Path{"fill", fmt.Sprint(i)}, strings.Repeat("x", size)); err != nil {
				size /= 4
			}
		}
		var updates atomic.Int64
		counts, longest := loop(16, time.Second, func(i int) {
			if i >= 4 {
				must(t, nodes[i%4], add(hot))
				updates.Add(1)
			} else if _, err := nodes[i].Transact(t.Context(), func(tx *cluster.Tx) error {
				return errors.Join(add(hot)(tx), tx.Put(tree.Path{"more"}, strings.Repeat("x", 5000)))
			}); !errors.Is(err, cluster.ErrQuota) {
				t.Errorf("a write that grows the state: %v", err)
			}
		})
		if t.Log(counts, longest); longest > 600*ms {
			t.Errorf("a call took %v, and the callers completed %v", longest, counts)
		}
		wantCount(t, c, int(updates.Load()))
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}

func TestTurnsEndWithTheContention(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		own := func(i int) { must(t, nodes[i], add(hot[:1].Child(fmt.Sprint(i)))) }
		before, _ := loop(4, 300*ms, own)
		if _, err := nodes[0].Put(t.Context(), hot, 1, cluster.Unmodified(hot[:1], 1)); !errors.Is(err, cluster.ErrConflict) {
			t.Fatal(err)
		}
		loop(4, 300*ms, own)
		if after, _ := loop(4, 300*ms, own); after[0] < before[0]/2 {
			t.Errorf("writers of separate keys completed %v before one conflict on their parent, and %v later", before, after)
		}
	})
}

func TestWaitingCallsFailWithoutAQuorum(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		time.AfterFunc(100*ms, func() { c.Partition(nodes[1].Status().ID) })
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		together(20, func(int) {
			var err error
			for err == nil {
				_, err = nodes[1].Transact(ctx, func(tx *cluster.Tx) error { tx.Revision(); return add(hot)(tx) })
			}
			if !errors.Is(err, cluster.ErrNoLeader) && !errors.Is(err, cluster.ErrOutcomeUnknown) {
				t.Error(err)
			}
		})
	})
}

func TestConflictOnAParentDoesNotRepeatTheUpdatesOfItsChildren(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		must(t, nodes[1], add(hot))
		if _, err := nodes[1].Put(t.Context(), hot, 1, cluster.Unmodified(hot[:1], 1)); !errors.Is(err, cluster.ErrConflict) {
			t.Fatal(err)
		}
		var runs atomic.Int64
		took := together(100, func(i int) {
			must(t, nodes[i%4], func(tx *cluster.Tx) error {
				runs.Add(1)
				time.Sleep(50 * ms)
				return add(hot[:1].Child(fmt.Sprint(i)))(tx)
			})
		})
		if t.Log(took); runs.Load() != 100 || took > 150*ms {
			t.Errorf("100 updates of separate keys made %d attempts in %v", runs.Load(), took)
		}
	})
}
