package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// beforeAndAfterUpgrade runs test on a cluster that has an old member, and on one that has none.
func beforeAndAfterUpgrade(t *testing.T, test func(t *testing.T, node *cluster.Node, upgraded bool)) {
	for name, old := range map[string]string{"old member": "c", "upgraded": ""} {
		t.Run(name, func(t *testing.T) {
			upgradeInVirtualTime(t, old, func(t *testing.T, v *virtual) {
				v.leader()
				test(t, v.nodes["a"], old == "")
			})
		})
	}
}

func mustApplyOps(t *testing.T, node *cluster.Node, ops ...cluster.Op) cluster.Result {
	t.Helper()
	result, err := node.Apply(within(t, time.Minute), ops...)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestPutStoresExactlyItsValue(t *testing.T) {
	beforeAndAfterUpgrade(t, func(t *testing.T, node *cluster.Node, _ bool) {
		values := []string{`{"a":{"x":1,"y":2},"b":true}`, `{"a":{"x":1}}`, `{}`, `[1,{"a":1}]`, `null`}
		for i, first := range values {
			for j, second := range values {
				at := path(fmt.Sprint("k", i, j))
				var revisions []uint64
				for _, text := range []string{first, second} {
					value, _ := tree.ParseJSON([]byte(text))
					revision, err := node.Put(within(t, time.Minute), at, value)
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
		if _, err := node.Put(within(t, time.Minute), nil, user{}); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("Put of the root: %v", err)
		}
	})
}

func TestPutKeepsThePositionsOfResultsAndErrors(t *testing.T) {
	beforeAndAfterUpgrade(t, func(t *testing.T, node *cluster.Node, _ bool) {
		ctx, put := within(t, time.Minute), cluster.Put(path("u"), user{})
		ops := []cluster.Op{put, cluster.Max(path("m"), 1), put, put, cluster.Max(path("n"), 2), put}
		for name, write := range map[string]func() (cluster.Result, error){
			"Apply": func() (cluster.Result, error) { return node.Apply(ctx, ops...) },
			"Else": func() (cluster.Result, error) {
				return node.Decide(ctx, cluster.Transaction{If: []cluster.Condition{cluster.Exists(path("none"))}, Else: ops})
			},
			"Transact": func() (cluster.Result, error) {
				return node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(ops...) })
			},
		} {
			if result, err := write(); err != nil || fmt.Sprint(result.Values()) != "[null 1 null null 2]" {
				t.Errorf("%s: results %v, error %v", name, result.Values(), err)
			}
		}
		_, err := node.Apply(ctx, put.If(cluster.Exists(path("u"))), put, cluster.Remove(path("none")), put)
		if failed, ok := errors.AsType[*cluster.Error](err); !ok || failed.Operation != "remove" {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestPutKeepsTheLifetimeOfTheItem(t *testing.T) {
	beforeAndAfterUpgrade(t, func(t *testing.T, node *cluster.Node, _ bool) {
		mustApplyOps(t, node,
			cluster.Put(path("owner"), map[string]int{"part": 1}), cluster.Expire(path("owner"), time.Minute),
			cluster.OnLeave(path("owner"), cluster.Put(path("left"), map[string]int{"n": 1})),
			cluster.Put(path("owned"), 1), cluster.KeepWhile(path("owned"), path("owner")),
			cluster.Put(path("dependent"), 1), cluster.KeepWhile(path("dependent"), path("owner", "part")))
		mustApplyOps(t, node, cluster.Put(path("owner"), map[string]int{}), cluster.Put(path("owned"), map[string]int{}))
		if got := node.Tree().Root().Value().String(); got != `{"owned":{},"owner":{}}` {
			t.Errorf("after overwriting: %s", got)
		}
		time.Sleep(2 * time.Minute)
		if got := node.Tree().Root().Value().String(); got != `{"left":{"n":1}}` {
			t.Errorf("after the TTL: %s", got)
		}
	})
}
