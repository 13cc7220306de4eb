package turns_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func increment(t *testing.T, node *cluster.Node, conditions ...cluster.Condition) {
	t.Helper()
	if _, err := cluster.NewRef[int](node, hot).Update(t.Context(), func(n int) (int, error) { return n + 1, nil }, conditions...); err != nil {
		t.Error(err)
	}
}

func TestConcurrentTryLockOnOneNodeHasOneHolder(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		for round := range 20 {
			mutex, err := recipe.NewMutex(nodes[round/5], tree.Path{"lock"}, recipe.DefaultTTL)
			if err != nil {
				t.Fatal(err)
			}
			holders := make([]*recipe.Held, 3)
			together(3, func(i int) { holders[i], _ = mutex.TryLock(t.Context()) })
			if holders = slices.DeleteFunc(holders, func(h *recipe.Held) bool { return h == nil }); len(holders) != 1 {
				t.Fatalf("round %d has %d holders", round, len(holders))
			}
			if err := holders[0].Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * ms)
		}
	})
}

func TestTransactionMayReadItsItemsFromTheNode(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		path := tree.Path{"guests"}
		together(30, func(i int) {
			must(t, nodes[i%3], func(tx *cluster.Tx) error {
				tx.Get(path)
				if guests, _ := nodes[i%3].Tree().Get(path); guests.Len() >= 5 {
					return nil
				}
				return tx.Put(path.Child(fmt.Sprint("guest-", i)), true)
			})
		})
		if guests, _ := c.Converged().Get(path); guests.Len() != 5 {
			t.Errorf("there are %d guests, want 5", guests.Len())
		}
	})
}

// Transactions store negative numbers and updates positive ones, which shows whose write a function sees.
func TestOnlyAnUpdateSeesAPendingWriteAndOnlyAnUpdate(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		var followed atomic.Int64
		counts, _ := loop(16, 600*ms, func(i int) {
			node, update := nodes[i%2], i >= 4
			change := func(n int64) (int64, error) {
				item, _ := node.Tree().Get(hot)
				if stored := item.Value().Int(); max(n, -n) > max(stored, -stored) {
					if followed.Add(1); !update || n < 0 {
						t.Errorf("caller %d saw %d when %d was committed", i, n, stored)
					}
				}
				if update {
					return max(n, -n) + 1, nil
				}
				return min(n, -n) - 1, nil
			}
			if ref := cluster.NewRef[int64](node, hot); !update {
				must(t, node, func(tx *cluster.Tx) error { return ref.UpdateIn(tx, change) })
			} else if _, err := ref.Update(t.Context(), change); err != nil {
				t.Error(err)
			}
		})
		if t.Log(counts); followed.Load() == 0 || 2*slices.Min(counts) < slices.Max(counts) {
			t.Errorf("%d updates followed another, and the callers completed %v", followed.Load(), counts)
		}
	})
}

func TestUpdatesWithConditionsShareACommit(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		if took := together(100, func(i int) { increment(t, nodes[i%4], cluster.Exists(hot[:1])) }); took > 150*ms {
			t.Errorf("100 updates took %v", took)
		}
		since := c.Converged().Revision()
		together(20, func(i int) {
			_, err := cluster.NewRef[int](nodes[1], hot).Update(t.Context(), func(n int) (int, error) { return n + 1, nil }, cluster.Unmodified(hot, since))
			if err != nil && !errors.Is(err, cluster.ErrConflict) {
				t.Error(err)
			}
		})
		wantCount(t, c, 101)
	})
}

func TestQueryAfterOwnWriteIsValidated(t *testing.T) {
	seats := tree.Path{"seats"}
	firstFree, err := tree.ParseQueryText(`seats[. = "" limit 1] $key`)
	if err != nil {
		t.Fatal(err)
	}
	for taken, want := range map[string]string{
		"b": `2 {"a":"me","b":"other","c":"me","d":""}`,
		"d": `1 {"a":"me","b":"me","c":"","d":"other"}`,
	} {
		inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
			must(t, nodes[1], func(tx *cluster.Tx) error {
				return tx.Put(seats, map[string]string{"a": "", "b": "", "c": "", "d": ""})
			})
			runs := 0
			must(t, nodes[1], func(tx *cluster.Tx) (err error) {
				if runs++; runs == 1 {
					_, err = nodes[0].Put(t.Context(), seats.Child(taken), "other")
				}
				for range 2 {
					free, _ := tx.Query(firstFree)
					for _, key := range free.Elements() {
						err = errors.Join(err, tx.Put(seats.Child(key.Str()), "me"))
					}
				}
				return err
			})
			if item, _ := c.Converged().Get(seats); fmt.Sprint(runs, " ", item.Value()) != want {
				t.Errorf("%d runs left %v, want %s", runs, item.Value(), want)
			}
		})
	}
}

func TestDiscardedWriteIsValidated(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		name, free := tree.Path{"name"}, errors.New("the name is free")
		if _, err := nodes[0].Put(t.Context(), name, 1); err != nil {
			t.Fatal(err)
		}
		_, err := nodes[3].Transact(t.Context(), func(tx *cluster.Tx) error { // the mirror is still behind
			return errors.Join(tx.Do(cluster.Insert(name, 2)), free)
		})
		if !errors.Is(err, cluster.ErrExists) {
			t.Errorf("an insert after an acknowledged put: %v", err)
		}
	})
}

// A TryLock that finds its lock held is such a transaction.
func TestDiscardedDeclarationRunsAgainOnlyIfItsPathIsTaken(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		lock, declined := tree.Path{"lock"}, errors.New("declined")
		for _, want := range []struct {
			written tree.Path
			runs    int
			err     error
		}{{tree.Path{"other"}, 1, declined}, {lock, 2, cluster.ErrWrongKind}} {
			runs := 0
			_, err := nodes[0].Transact(t.Context(), func(tx *cluster.Tx) error {
				err := tx.Do(cluster.Declare(recipe.LockAt(lock)))
				if runs++; runs == 1 {
					must(t, nodes[0], add(want.written.Child("field")))
				}
				return cmp.Or(err, declined)
			})
			if runs != want.runs || !errors.Is(err, want.err) {
				t.Errorf("beside a write to %v, got %v after %d runs, want %v after %d", want.written, err, runs, want.err, want.runs)
			}
		}
	})
}

func TestConditionMayNameARevisionThatTheNodeLacks(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		revision, err := nodes[0].Put(t.Context(), tree.Path{"other"}, 1)
		if err != nil {
			t.Fatal(err)
		}
		increment(t, nodes[3], cluster.Unmodified(hot, revision))
	})
}

func parseQuery(t *testing.T, text string) tree.Query {
	t.Helper()
	query, err := tree.ParseQueryText(text)
	if err != nil {
		t.Fatal(err)
	}
	return query
}

// The first sign-up creates the collection, which conflicts with all others once.
func TestQueriesThatNoLongerConflictShareACommit(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		took := together(40, func(i int) {
			must(t, nodes[1], func(tx *cluster.Tx) error {
				tx.Query(parseQuery(t, fmt.Sprintf("users[. = %d] $count", i)))
				return tx.Put(tree.Path{"users", fmt.Sprint("user-", i)}, i)
			})
		})
		if t.Log(took); took > 60*ms {
			t.Errorf("40 sign-ups took %v", took)
		}
	})
}

func TestReadersOfKeysDoNotDelayUpdatesOfChildren(t *testing.T) {
	tier.Long(t)
	signUpBesideUpdates(t, func(tx *cluster.Tx) { tx.Keys(tree.Path{"users"}) })
	for _, text := range []string{"users[] $count", "users[] $key"} {
		query := parseQuery(t, text)
		t.Run(text, func(t *testing.T) { signUpBesideUpdates(t, func(tx *cluster.Tx) { tx.Query(query) }) })
	}
}

func signUpBesideUpdates(t *testing.T, read func(*cluster.Tx)) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		users := tree.Path{"users"}
		update := func(i int) { must(t, nodes[i], add(users.Child(fmt.Sprint("old-", i)))) }
		_, alone := loop(4, 50*ms, update)
		together(2, func(part int) {
			if part == 0 {
				if _, longest := loop(4, time.Second, update); longest > 2*alone {
					t.Errorf("an update took %v beside sign-ups, and %v without", longest, alone)
				}
				return
			}
			counts, _ := loop(12, 2*time.Second, func(i int) {
				must(t, nodes[i%4], func(tx *cluster.Tx) error {
					time.Sleep(80 * ms)
					read(tx)
					return tx.Do(cluster.Insert(users.Child(fmt.Sprint("new-", tx.Revision())), 0))
				})
			})
			if t.Log(counts); slices.Min(counts) < 2 {
				t.Errorf("the callers completed %v sign-ups", counts)
			}
		})
	})
}

func TestSortedQueryAfterOwnWriteIgnoresOtherFields(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		for _, text := range []string{"players[order score] $key", "players[order -score limit 3] {name}"} {
			for field, want := range map[string]int{"seen": 1, "score": 2} {
				must(t, nodes[0], add(tree.Path{"players", "a", "score"}))
				runs := 0
				must(t, nodes[0], func(tx *cluster.Tx) error {
					if runs++; runs == 1 {
						must(t, nodes[0], add(tree.Path{"players", "a", field}))
					}
					err := tx.Put(tree.Path{"players", "b", "score"}, 0)
					tx.Query(parseQuery(t, text))
					return err
				})
				if runs != want {
					t.Errorf("%s ran %d times beside a change of %s, want %d", text, runs, field, want)
				}
			}
		}
	})
}

func TestArrivalsAtABarrierShareCommits(t *testing.T) {
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		took := together(60, func(i int) {
			barrier, err := recipe.NewBarrier(nodes[i%4], tree.Path{"start"}, 60, 0)
			if err == nil {
				err = barrier.Wait(t.Context())
			}
			if err != nil {
				t.Error(err)
			}
		})
		if took > 150*ms {
			t.Errorf("60 parties took %v to meet", took)
		}
	})
}
