package writes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestTransfersKeepTheSum moves money between a few accounts from all nodes concurrently. No node
// may ever see a different total or an overdrawn account.
func TestTransfersKeepTheSum(t *testing.T) {
	const accounts, each = 4, 100
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Nodes[v.Leader()]
		for i := range accounts {
			if _, err := leader.Set(testcluster.Within(t, time.Minute), account(i), each); err != nil {
				t.Fatal(err)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		var observers, writers sync.WaitGroup
		for _, node := range v.Nodes {
			observers.Go(func() {
				for event, err := range node.Watch(ctx, tree.Subtree(tree.Path{"accounts"})) {
					if err == nil && event.Exists && event.Value.Len() == accounts {
						checkAccounts(t, event.Value, accounts*each)
					}
				}
			})
			for w := range 3 {
				writers.Go(func() { transfers(t, node, rand.New(rand.NewPCG(uint64(w), 1)), accounts) })
			}
		}
		writers.Wait()
		stop()
		observers.Wait()
		v.Converged()
		final, _ := leader.Tree().Get(tree.Path{"accounts"})
		checkAccounts(t, final.Value(), accounts*each)
		if made := leader.Tree().Revision() - accounts; made < 50 {
			t.Errorf("%d transfers were made: too few", made)
		}
	})
}

func account(i int) tree.Path { return tree.Path{"accounts", fmt.Sprint(i)} }

var errTooLittle = errors.New("too little on the account")

// transfers makes 20 transfers, as far as the balances allow.
func transfers(t *testing.T, node *cluster.Node, random *rand.Rand, accounts int) {
	for range 20 {
		from, to, amount := random.IntN(accounts), random.IntN(accounts), random.Int64N(60)
		_, err := node.Transact(testcluster.Within(t, time.Hour), func(tx *cluster.Tx) error {
			has, _ := tx.Get(account(from))
			if has.Int() < amount {
				return errTooLittle
			}
			return tx.Do(cluster.Set(account(from), has.Int()-amount), cluster.Add(account(to), amount))
		})
		if err != nil && !errors.Is(err, errTooLittle) {
			t.Error(err)
		}
	}
}

func checkAccounts(t *testing.T, accounts tree.Value, want int64) {
	t.Helper()
	sum := int64(0)
	for _, account := range accounts.Elements() {
		sum += account.Int()
		if account.Int() < 0 {
			t.Errorf("an account is overdrawn: %v", accounts)
		}
	}
	for _, account := range accounts.Members() {
		sum += account.Int()
		if account.Int() < 0 {
			t.Errorf("an account is overdrawn: %v", accounts)
		}
	}
	if sum != want {
		t.Errorf("the sum is %d, want %d: %v", sum, want, accounts)
	}
}

// TestTransactionRunsAgainWhenWhatItReadHasChanged makes another write between the reads and the
// commit. Only a change to what the transaction has read causes a retry.
func TestTransactionRunsAgainWhenWhatItReadHasChanged(t *testing.T) {
	keys := scenarios.ParseQuery(t, `{"duty": {"_": "$key"}}`)
	cases := map[string]struct {
		read  func(tx *cluster.Tx)
		other cluster.Op
		runs  int
	}{
		"an item": {
			func(tx *cluster.Tx) { tx.Get(tree.Path{"n"}) }, cluster.Set(tree.Path{"n"}, 2), 2},
		"something beneath an item": {
			func(tx *cluster.Tx) { tx.Get(tree.Path{"duty"}) }, cluster.Set(tree.Path{"duty", "anna", "on"}, false), 2},
		"an item that was not there": {
			func(tx *cluster.Tx) { tx.Get(tree.Path{"none"}) }, cluster.Insert(tree.Path{"none"}, 1), 2},
		"an item that is no longer there": {
			func(tx *cluster.Tx) { tx.Get(tree.Path{"n"}) }, cluster.Remove(tree.Path{"n"}), 2},
		"a list of keys that has grown": {
			func(tx *cluster.Tx) { tx.Keys(tree.Path{"duty"}) }, cluster.Insert(tree.Path{"duty", "carl"}, 1), 2},
		"a query with a phantom": {
			func(tx *cluster.Tx) { tx.Query(keys) }, cluster.Insert(tree.Path{"duty", "carl"}, 1), 2},
		"what a refused operation met": {
			func(tx *cluster.Tx) { _ = tx.Do(cluster.Insert(tree.Path{"n"}, 1)) }, cluster.Remove(tree.Path{"n"}), 2},
		"what a condition looked at": {
			func(tx *cluster.Tx) {
				_ = tx.Do(cluster.Set(tree.Path{"x"}, 1).If(cluster.Exists(tree.Path{"n"})))
			}, cluster.Remove(tree.Path{"n"}), 2},
		"an item beside it": {
			func(tx *cluster.Tx) { tx.Get(tree.Path{"n"}) }, cluster.Set(tree.Path{"m"}, 2), 1},
		"what a child holds, when only keys were read": {
			func(tx *cluster.Tx) { tx.Keys(tree.Path{"duty"}) }, cluster.Set(tree.Path{"duty", "anna", "on"}, false), 1},
		"what a query does not see": {
			func(tx *cluster.Tx) { tx.Query(keys) }, cluster.Set(tree.Path{"duty", "anna", "on"}, false), 1},
		"nothing, as it has read nothing": {
			func(tx *cluster.Tx) {}, cluster.Set(tree.Path{"n"}, 2), 1},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				node, other := v.Nodes[v.Follower()], v.Nodes[v.Leader()]
				start := map[string]any{"n": 1, "m": 1, "duty": map[string]any{"anna": map[string]any{"on": true}, "bert": map[string]any{"on": true}}}
				if _, err := node.Set(testcluster.Within(t, time.Minute), nil, start); err != nil {
					t.Fatal(err)
				}
				m := &scenarios.Meanwhile{Write: func() {
					if _, err := other.Apply(testcluster.Within(t, time.Minute), c.other); err != nil {
						t.Error(err)
					}
				}}
				_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
					c.read(tx)
					m.Happens()
					return tx.Do(cluster.Set(tree.Path{"done"}, true))
				})
				if err != nil || m.Runs != c.runs {
					t.Errorf("it ran %d times, want %d: %v", m.Runs, c.runs, err)
				}
				v.Converged()
			})
		})
	}
}

// TestTwoDoNotBothGoOffDuty tests for write skew: each transaction sees the other person on duty
// and signs off. Snapshot isolation would allow both.
func TestTwoDoNotBothGoOffDuty(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"duty"}, map[string]any{"anna": true, "bert": true}); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		var both sync.WaitGroup
		errLast := errors.New("the last one stays")
		for name, node := range map[string]*cluster.Node{"anna": v.Nodes["a"], "bert": v.Nodes["b"]} {
			both.Go(func() {
				_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
					if duty, _ := tx.Get(tree.Path{"duty"}); duty.Len() < 2 {
						return errLast
					}
					return tx.Do(cluster.Remove(tree.Path{"duty", name}))
				})
				if err != nil && !errors.Is(err, errLast) {
					t.Error(err)
				}
			})
		}
		both.Wait()
		v.Converged()
		if duty, _ := v.Nodes["a"].Tree().Get(tree.Path{"duty"}); duty.Len() != 1 {
			t.Errorf("%d are on duty", duty.Len())
		}
	})
}

// TestTransactionDoesNotJudgeByAnOldState checks that a lagging node returns neither an error nor a
// result that is based on stale data.
func TestTransactionDoesNotJudgeByAnOldState(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, late := v.Leader(), v.Follower()
		v.Net.Delay(leader, late, 300*time.Millisecond)
		inserted, err := v.Nodes[leader].Insert(testcluster.Within(t, time.Minute), tree.Path{"users", "anna"}, 41)
		if err != nil {
			t.Fatal(err)
		}
		if _, sees := v.Nodes[late].Tree().Get(tree.Path{"users", "anna"}); sees {
			t.Fatal("it is not late: the test tests nothing")
		}
		var seen []bool
		_, err = v.Nodes[late].Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			_, sees := tx.Get(tree.Path{"users", "anna"})
			seen = append(seen, sees)
			if !sees {
				return errors.New("there is no anna")
			}
			return nil
		})
		if err != nil || fmt.Sprint(seen) != "[false true]" {
			t.Errorf("it saw anna: %v, and ended with %v", seen, err)
		}
		removed, err := v.Nodes[leader].Remove(testcluster.Within(t, time.Minute), tree.Path{"users", "anna"})
		if err != nil || v.Nodes[late].Tree().Revision() >= removed {
			t.Fatalf("removed by %d, %v", removed, err)
		}
		result, err := v.Nodes[late].Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			return tx.Do(cluster.Update(tree.Path{"users", "anna"}, 42))
		})
		if !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("an update of what is gone: %+v, %v; inserted by %d", result, err, inserted)
		}
	})
}

func TestTransactionSeesItsOwnOperations(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		result, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			if tx.Revision() != 0 || len(tx.Keys(nil)) != 0 {
				t.Errorf("it begins at revision %d with %q", tx.Revision(), tx.Keys(nil))
			}
			if err := tx.Do(cluster.Insert(tree.Path{"a"}, []any{1}), cluster.Append(tree.Path{"a"}, 2), cluster.Add(tree.Path{"n"}, 5)); err != nil {
				return err
			}
			if a, _ := tx.Get(tree.Path{"a"}); a.String() != "[1,2]" {
				t.Errorf("it sees %v", a)
			}
			if err := tx.Do(cluster.Set(tree.Path{"b"}, 1), cluster.Insert(tree.Path{"a"}, 9)); !errors.Is(err, cluster.ErrExists) {
				t.Errorf("an insert of its own item again: %v", err)
			}
			if keys := fmt.Sprint(tx.Keys(nil)); keys != "[a b n]" {
				t.Errorf("it sees the keys %s", keys)
			}
			if result, _ := tx.Query(scenarios.ParseQuery(t, `{"a": {"_": "$key"}}`)); result.String() != `{"a":["0","1"]}` {
				t.Errorf("its query gives %v", result)
			}
			return tx.Do(cluster.Set(tree.Path{"c"}, 1).If(cluster.Equals(tree.Path{"n"}, 5)))
		})
		if err != nil || result.Revision != 1 || result.Value(1).Int() != 1 || result.Value(2).Int() != 5 || result.Value(9).Kind() != tree.Null {
			t.Errorf("result %+v, %v", result, err)
		}
		if got := node.Tree().Root().Value().String(); got != `{"a":[1,2],"b":1,"c":1,"n":5}` {
			t.Errorf("the tree is %s", got)
		}
	})
}

func TestInvalidTransaction(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		own := errors.New("own")
		cases := map[string]struct {
			run  func(tx *cluster.Tx) error
			want error
		}{
			"its own error":    {func(tx *cluster.Tx) error { _ = tx.Do(cluster.Set(tree.Path{"a"}, 1)); return own }, own},
			"an invalid path":  {func(tx *cluster.Tx) error { tx.Get(tree.Path{"\xff"}); return nil }, cluster.ErrInvalid},
			"an invalid value": {func(tx *cluster.Tx) error { return tx.Do(cluster.Set(tree.Path{"a"}, func() {})) }, cluster.ErrInvalid},
			"the wrong kind": {func(tx *cluster.Tx) error {
				return tx.Do(cluster.Set(tree.Path{"a"}, "x"), cluster.Add(tree.Path{"a"}, 1))
			}, cluster.ErrWrongKind},
			"a failed condition": {func(tx *cluster.Tx) error { return tx.Do(cluster.Set(tree.Path{"a"}, 1).If(cluster.Equals(nil, 1))) }, cluster.ErrConflict},
			"too many reads": {func(tx *cluster.Tx) error {
				for i := range 5000 {
					tx.Get(tree.Path{"a", fmt.Sprint(i)})
				}
				return tx.Do(cluster.Set(tree.Path{"a"}, 1))
			}, cluster.ErrTooLarge},
			"too large": {func(tx *cluster.Tx) error {
				for i := range 5 {
					if err := tx.Do(cluster.Set(tree.Path{"a", fmt.Sprint(i)}, strings.Repeat("x", tree.MaxValueBytes))); err != nil {
						return err
					}
				}
				return nil
			}, cluster.ErrTooLarge},
		}
		for name, c := range cases {
			result, err := node.Transact(testcluster.Within(t, time.Minute), c.run)
			if !errors.Is(err, c.want) || result.Revision != 0 {
				t.Errorf("%s: %+v, %v, want %v", name, result, err, c.want)
			}
		}
		if node.Tree().Revision() != 0 {
			t.Errorf("something was made: %v", node.Tree().Root().Value())
		}
		if result, err := node.Transact(testcluster.Within(t, time.Minute), func(*cluster.Tx) error { return nil }); err != nil || result.Revision != 0 {
			t.Errorf("one that does nothing: %+v, %v", result, err)
		}
	})
}

// TestTransactionWhoseContextEndsBetweenTriesIsNotMade makes every attempt conflict with another
// write.
func TestTransactionWhoseContextEndsBetweenTriesIsNotMade(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		runs := 0
		_, err := node.Transact(testcluster.Within(t, time.Second), func(tx *cluster.Tx) error {
			runs++
			tx.Get(tree.Path{"n"})
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, runs); err != nil {
				t.Error(err)
			}
			return tx.Do(cluster.Set(tree.Path{"made"}, true))
		})
		if !errors.Is(err, cluster.ErrConflict) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, cluster.ErrOutcomeUnknown) || runs < 5 {
			t.Errorf("after %d runs: %v", runs, err)
		}
		if _, made := node.Tree().Get(tree.Path{"made"}); made {
			t.Error("it was made")
		}
	})
}

// TestAdditionsFromAllInstancesAddUp needs no condition and no retry.
func TestAdditionsFromAllInstancesAddUp(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		var all sync.WaitGroup
		var mu sync.Mutex
		sums := map[int64]bool{}
		for _, node := range v.Nodes {
			for range 5 {
				all.Go(func() {
					for range 20 {
						result, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Add(tree.Path{"n"}, 1))
						if err != nil {
							t.Error(err)
							return
						}
						mu.Lock()
						sums[result.Value(0).Int()] = true
						mu.Unlock()
					}
				})
			}
		}
		all.Wait()
		v.Converged()
		if n, _ := v.Nodes["a"].Tree().Get(tree.Path{"n"}); n.Value().Int() != 300 || len(sums) != 300 {
			t.Errorf("300 additions made %v, and gave %d different sums", n.Value(), len(sums))
		}
	})
}

func TestDecideAppliesOneBranch(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		take := cluster.Transaction{
			If:   []cluster.Condition{cluster.Equals(tree.Path{"stock"}, 1)},
			Then: []cluster.Op{cluster.Add(tree.Path{"stock"}, -1), cluster.Append(tree.Path{"sold"}, "x")},
			Else: []cluster.Op{cluster.Append(tree.Path{"waiting"}, "x")},
		}
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"stock"}, 1); err != nil {
			t.Fatal(err)
		}
		first, err := node.Decide(testcluster.Within(t, time.Minute), take)
		if err != nil || first.Else || first.Value(0).Int() != 0 || first.Value(1).Kind() != tree.Int {
			t.Errorf("the first: %+v, %v", first, err)
		}
		second, err := node.Decide(testcluster.Within(t, time.Minute), take)
		if err != nil || !second.Else || second.Revision != 3 {
			t.Errorf("the second: %+v, %v", second, err)
		}
		take.Else = nil
		if _, err := node.Decide(testcluster.Within(t, time.Minute), take); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("without another way: %v", err)
		}
		take.Else = []cluster.Op{cluster.Set(tree.Path{"x"}, 1).If(cluster.Exists(tree.Path{"y"}))}
		if _, err := node.Decide(testcluster.Within(t, time.Minute), take); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("a condition in the other way: %v", err)
		}
		question := cluster.Transaction{If: []cluster.Condition{cluster.Exists(tree.Path{"stock"})}}
		if result, err := node.Decide(testcluster.Within(t, time.Minute), question); err != nil || result.Revision != 3 {
			t.Errorf("a question: %+v, %v", result, err)
		}
	})
}

// TestTryMatchesDecide compares the two for each kind of operation and
// condition.
func TestTryMatchesDecide(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		query := scenarios.ParseQuery(t, `{"_": "$key"}`)
		then := func(ops ...cluster.Op) cluster.Transaction { return cluster.Transaction{Then: ops} }
		for i, transaction := range []cluster.Transaction{
			then(cluster.Set(tree.Path{"o"}, map[string]any{"n": 1, "list": []any{1, 2}})),
			then(cluster.Insert(tree.Path{"o"}, 1)),
			then(cluster.Update(tree.Path{"none"}, 1)),
			then(cluster.Replace(tree.Path{"o", "n"}, 2.5), cluster.Min(tree.Path{"o", "n"}, 2), cluster.Max(tree.Path{"new"}, 7)),
			then(cluster.Union(tree.Path{"o", "list"}, 2, "x"), cluster.Difference(tree.Path{"o", "list"}, 1)),
			then(cluster.Create(tree.Path{"queue"}, "job"), cluster.Create(tree.Path{"queue"}, "job")),
			then(cluster.Add(tree.Path{"o"}, 1)),
			then(cluster.Set(tree.Path{"a"}, 1).If(cluster.Matches(query, []string{"new", "o", "queue"}))),
			then(cluster.Set(tree.Path{"a"}, 2).If(cluster.Matches(query, []string{"new"}))),
			then(cluster.Set(tree.Path{"a"}, 3).If(cluster.ItemUnmodified(tree.Path{"o"}, 1), cluster.Unmodified(tree.Path{"o"}, 1))),
			then(cluster.Set(tree.Path{"a"}, 4).If(cluster.Held(tree.Path{"o"}, 1))),
			then(cluster.Set(tree.Path{"a"}, 5).If(cluster.Held(tree.Path{"o"}, 2))),
			then(cluster.Delete(tree.Path{"a"}), cluster.Delete(tree.Path{"a"}), cluster.Remove(tree.Path{"o"})),
			{If: []cluster.Condition{cluster.Missing(tree.Path{"queue"})}, Else: []cluster.Op{cluster.Set(tree.Path{"else"}, 1)}},
			then(cluster.Set(tree.Path{"a", "#"}, 1)),
		} {
			tried, expected, wantErr := transaction.Try(node.Tree())
			result, err := node.Decide(testcluster.Within(t, time.Minute), transaction)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) || !sameOutcome(result, expected) {
				t.Errorf("%d: tried %+v, %v; decided %+v, %v", i, expected, wantErr, result, err)
			}
			if tried.Digest() != node.Tree().Digest() {
				t.Errorf("%d: the trees differ", i)
			}
		}
	})
}

func sameOutcome(a, b cluster.Result) bool {
	for place := range 3 {
		if !a.Value(place).Equal(b.Value(place)) {
			return false
		}
	}
	return a.Revision == b.Revision && a.Else == b.Else
}
