package writes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// TestPathsMayBeBuiltInTheSameMemory builds successive paths with append on one backing array. The
// read set and the pending operations must not alias it.
func TestPathsMayBeBuiltInTheSameMemory(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"from"}, map[string]any{"a": 1, "b": 1}); err != nil {
			t.Fatal(err)
		}
		prefix := append(make(tree.Path, 0, 4), "to")
		m := &scenarios.Meanwhile{Write: func() {
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"from", "a"}, 100); err != nil {
				t.Error(err)
			}
		}}
		_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			from, sum := append(make(tree.Path, 0, 4), "from"), int64(0)
			for _, key := range []string{"a", "b"} {
				n, _ := tx.Get(append(from, key))
				sum += n.Int()
			}
			m.Happens()
			for _, key := range []string{"a", "b"} {
				if err := tx.Do(cluster.Set(append(prefix, key), sum)); err != nil {
					return err
				}
			}
			return nil
		})
		if to, _ := node.Tree().Get(tree.Path{"to"}); err != nil || m.Runs != 2 || to.Value().String() != `{"a":101,"b":101}` {
			t.Errorf("after %d runs: %v, %v", m.Runs, to.Value(), err)
		}
		var ops []cluster.Op
		for _, key := range []string{"a", "b"} {
			ops = append(ops, cluster.Remove(append(prefix, key)).If(cluster.Exists(append(prefix, key))))
		}
		if _, err := node.Apply(testcluster.Within(t, time.Minute), ops...); err != nil {
			t.Error(err)
		}
		if to, _ := node.Tree().Get(tree.Path{"to"}); to.Len() != 0 {
			t.Errorf("there is %v", to.Value())
		}
	})
}

// TestWhatOwnOperationsMoveDependsOnTheWholeArray: after a Difference, which element comes first
// depends on every element.
func TestWhatOwnOperationsMoveDependsOnTheWholeArray(t *testing.T) {
	keys := scenarios.ParseQuery(t, `{"a": {"_": "$key"}}`)
	element := func(i int) tree.Path { return tree.Path{"a", fmt.Sprint(i)} }
	for name, c := range map[string]struct {
		start []any
		own   cluster.Op
		read  func(tx *cluster.Tx)
		other cluster.Op
	}{
		"a difference, and an element": {[]any{"x", "y", "z"}, cluster.Difference(tree.Path{"a"}, "x"),
			func(tx *cluster.Tx) { tx.Get(element(0)) }, cluster.Set(element(1), "w")},
		"a difference, and the keys": {[]any{"x", "y"}, cluster.Difference(tree.Path{"a"}, "x"),
			func(tx *cluster.Tx) { tx.Keys(tree.Path{"a"}) }, cluster.Set(element(1), "x")},
		"a difference, and a query": {[]any{"x", "y"}, cluster.Difference(tree.Path{"a"}, "x"),
			func(tx *cluster.Tx) { tx.Query(keys) }, cluster.Set(element(1), "x")},
		"a difference, and a refusal": {[]any{"x", "y"}, cluster.Difference(tree.Path{"a"}, "x"),
			func(tx *cluster.Tx) { _ = tx.Do(cluster.Update(element(1), 1)) }, cluster.Set(element(0), "w")},
		"a union, and an element": {[]any{"x"}, cluster.Union(tree.Path{"a"}, "p"),
			func(tx *cluster.Tx) { tx.Get(element(1)) }, cluster.Set(element(0), "p")},
		"an element that was appended": {[]any{"x", "y", "z"}, cluster.Append(tree.Path{"a"}, "p"),
			func(tx *cluster.Tx) { tx.Get(element(3)) }, cluster.Set(tree.Path{"a"}, []any{"x"})},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
				node := v.Nodes[v.Leader()]
				write := func(op cluster.Op) {
					if _, err := node.Apply(testcluster.Within(t, time.Minute), op); err != nil {
						t.Error(err)
					}
				}
				write(cluster.Set(tree.Path{"a"}, c.start))
				m := &scenarios.Meanwhile{Write: func() { write(c.other) }}
				_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
					if err := tx.Do(c.own); err != nil {
						return err
					}
					c.read(tx)
					m.Happens()
					return tx.Do(cluster.Set(tree.Path{"done"}, true))
				})
				if err != nil || m.Runs != 2 {
					t.Errorf("it ran %d times: %v", m.Runs, err)
				}
			})
		})
	}
}

// TestStrongerReadIsNotForgottenForAWeakerOne reads an item's keys first, and then its whole value.
func TestStrongerReadIsNotForgottenForAWeakerOne(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, map[string]any{"n": 1}); err != nil {
			t.Fatal(err)
		}
		m := &scenarios.Meanwhile{Write: func() {
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a", "n"}, 2); err != nil {
				t.Error(err)
			}
		}}
		_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			tx.Keys(tree.Path{"a"})
			tx.Get(tree.Path{"a"})
			m.Happens()
			return tx.Do(cluster.Set(tree.Path{"done"}, true))
		})
		if err != nil || m.Runs != 2 {
			t.Errorf("it ran %d times: %v", m.Runs, err)
		}
	})
}

// TestRefusalThatNoOtherWriteHasCausedEndsTheTransaction: a retry would fail in the same way
// forever.
func TestRefusalThatNoOtherWriteHasCausedEndsTheTransaction(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"queue", fmt.Sprintf("%016d-%04d", 2, 0)}, "taken"); err != nil {
			t.Fatal(err)
		}
		runs := 0
		_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			runs++
			return tx.Do(cluster.Set(tree.Path{"x"}, 1), cluster.Create(tree.Path{"queue"}, "job"))
		})
		if !errors.Is(err, cluster.ErrExists) || runs != 1 {
			t.Errorf("after %d runs: %v", runs, err)
		}
		_, err = node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			tx.Query(tree.Subtree(tree.Path{"\xff"}))
			return tx.Do(cluster.Set(tree.Path{"x"}, 1))
		})
		if !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("a query at a path that is not UTF-8: %v", err)
		}
	})
}

// TestConditionThatLooksAtTooMuchIsRefused matters because every member would have to evaluate the
// condition.
func TestConditionThatLooksAtTooMuchIsRefused(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		node := v.Nodes["a"]
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"many"}, make([]any, protocol.MaxQueryWork-2)))
		few, many := scenarios.ParseQuery(t, `{"many":{"_":"$count"}}`), scenarios.ParseQuery(t, `{"many":{"_":"$count","where":{"":null}}}`)
		demand := func(q tree.Query) error {
			_, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1, cluster.Matches(q, map[string]any{"many": protocol.MaxQueryWork - 2}))
			return err
		}
		ask := func(q tree.Query) error {
			_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
				tx.Query(q)
				return tx.Do(cluster.Set(tree.Path{"n"}, 2))
			})
			return err
		}
		for name, use := range map[string]func(tree.Query) error{"a condition": demand, "a transaction": ask} {
			if err := use(few); err != nil {
				t.Errorf("%s that looks at few: %v", name, err)
			}
			if err := use(many); !errors.Is(err, cluster.ErrTooLarge) || !strings.Contains(err.Error(), "262144") {
				t.Errorf("%s that looks at too many: %v", name, err)
			}
		}
	})
}
