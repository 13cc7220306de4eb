package typed

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestPutStoresExactlyItsValue(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		values := []string{`{"a":{"x":1,"y":2},"b":true}`, `{"a":{"x":1}}`, `{}`, `[1,{"a":1}]`, `null`}
		for i, first := range values {
			for j, second := range values {
				at := tree.Path{fmt.Sprint("k", i, j)}
				var revisions []uint64
				for _, text := range []string{first, second} {
					value, _ := tree.ParseJSON([]byte(text))
					revision, err := node.Put(testcluster.Within(t, time.Minute), at, value)
					if item, _ := node.Tree().Get(at); err != nil || !item.Exists() || !item.Value().Equal(value) {
						t.Fatalf("%s, then %s: stored %v, error %v", first, second, item.Value(), err)
					}
					revisions = append(revisions, revision)
				}
				if (revisions[0] == revisions[1]) != (i == j) {
					t.Errorf("%s, then %s: revisions %v", first, second, revisions)
				}
			}
		}
		if _, err := node.Put(testcluster.Within(t, time.Minute), nil, user{}); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("Put of the root: %v", err)
		}
	})
}

func TestPutKeepsThePositionsOfResultsAndErrors(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		ctx, put := testcluster.Within(t, time.Minute), cluster.Put(tree.Path{"u"}, user{})
		ops := []cluster.Op{put, cluster.Max(tree.Path{"m"}, 1), put, put, cluster.Max(tree.Path{"n"}, 2), put}
		for name, write := range map[string]func() (cluster.Result, error){
			"Apply": func() (cluster.Result, error) { return node.Apply(ctx, ops...) },
			"Else": func() (cluster.Result, error) {
				return node.Decide(ctx, cluster.Transaction{If: []cluster.Condition{cluster.Exists(tree.Path{"none"})}, Else: ops})
			},
			"Transact": func() (cluster.Result, error) {
				return node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(ops...) })
			},
		} {
			if result, err := write(); err != nil || fmt.Sprint(result.Values()) != "[null 1 null null 2]" {
				t.Errorf("%s: results %v, error %v", name, result.Values(), err)
			}
		}
		_, err := node.Apply(ctx, put.If(cluster.Exists(tree.Path{"u"})), put, cluster.Remove(tree.Path{"none"}), put)
		if failed, ok := errors.AsType[*cluster.Error](err); !ok || failed.Operation != "remove" {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestPutKeepsTheLifetimeOfTheItem(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		scenarios.MustApply(t, node,
			cluster.Put(tree.Path{"owner"}, map[string]int{"part": 1}), cluster.Expire(tree.Path{"owner"}, time.Minute),
			cluster.OnLeave(tree.Path{"owner"}, cluster.Put(tree.Path{"left"}, map[string]int{"n": 1})),
			cluster.Put(tree.Path{"owned"}, 1), cluster.KeepWhile(tree.Path{"owned"}, tree.Path{"owner"}),
			cluster.Put(tree.Path{"dependent"}, 1), cluster.KeepWhile(tree.Path{"dependent"}, tree.Path{"owner", "part"}))
		scenarios.MustApply(t, node, cluster.Put(tree.Path{"owner"}, map[string]int{}), cluster.Put(tree.Path{"owned"}, map[string]int{}))
		if got := node.Tree().Root().Value().String(); got != `{"owned":{},"owner":{}}` {
			t.Errorf("after overwriting: %s", got)
		}
		time.Sleep(2 * time.Minute)
		if got := node.Tree().Root().Value().String(); got != `{"left":{"n":1}}` {
			t.Errorf("after the TTL: %s", got)
		}
	})
}
