package writes

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestOnceSeesTheEarlierOperationsOfItsWrite(t *testing.T) {
	marker := tree.Path{"seen", "a"}
	once := cluster.Once(marker, cluster.Add(tree.Path{"n"}, 1))
	for name, test := range map[string]struct {
		between cluster.Op
		want    int64
	}{
		"the marker stays":      {cluster.Set(tree.Path{"other"}, 1), 1},
		"the marker is deleted": {cluster.Delete(marker), 2},
		"its parent is deleted": {cluster.Delete(tree.Path{"seen"}), 2},
	} {
		ops := slices.Concat(once, []cluster.Op{test.between}, once, []cluster.Op{cluster.Add(tree.Path{"n"}, 0)})
		if _, result, err := (cluster.Transaction{Then: ops}).Try(tree.New()); err != nil || result.Value(5).Int() != test.want {
			t.Errorf("%s: %v, %v", name, result.Values(), err)
		}
	}
}

func TestOnceRefusesWhatItCannotDrop(t *testing.T) {
	add := cluster.Add(tree.Path{"n"}, 1)
	for name, ops := range map[string][]cluster.Op{
		"a condition":   {add.If(cluster.Missing(tree.Path{"n"}))},
		"a declaration": {cluster.Declare(cluster.Recipe{Path: tree.Path{"n"}, Kind: "n"})},
		"Once":          cluster.Once(tree.Path{"inner"}, add),
		"a bad value":   {cluster.Set(tree.Path{"n"}, func() {})},
	} {
		if _, _, err := (cluster.Transaction{Then: cluster.Once(tree.Path{"seen"}, ops...)}).Try(tree.New()); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A lagging node predicts that the operations are new, so it sends their conditions in any case.
func TestConditionOfADroppedOperationGuardsTheWrite(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, leader, follower := t.Context(), c.Node(c.Leader()), c.Followers()[0]
		c.Lag(follower, 50*time.Millisecond)
		for name, write := range map[string]func([]cluster.Op) (cluster.Result, error){
			"leader":       func(ops []cluster.Op) (cluster.Result, error) { return leader.Apply(ctx, ops...) },
			"lagging node": func(ops []cluster.Op) (cluster.Result, error) { return c.Node(follower).Apply(ctx, ops...) },
			"Transact": func(ops []cluster.Op) (cluster.Result, error) {
				return leader.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(ops...) })
			},
			"Try": func(ops []cluster.Op) (cluster.Result, error) {
				_, result, err := cluster.Transaction{Then: ops}.Try(leader.Tree())
				return result, err
			},
		} {
			count := tree.Path{name, "count"}
			once, rest := cluster.Once(tree.Path{name, "seen"}, cluster.Add(count, 1)), cluster.Add(count, 10)
			if _, err := leader.Apply(ctx, once...); err != nil {
				t.Fatal(err)
			}
			if _, err := write([]cluster.Op{once[0], once[1].If(cluster.Equals(count, 0)), rest}); !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("%s, false condition: %v", name, err)
			} else if result, err := write([]cluster.Op{once[0], once[1].If(cluster.Equals(count, 1)), rest}); err != nil || result.Value(2).Int() != 11 {
				t.Errorf("%s, true condition: %v, %v", name, result.Values(), err)
			}
		}
	})
}

func TestInvalidOperationBesideOnceIsReportedAsWritten(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		once, object := cluster.Once(tree.Path{"seen"}, cluster.Add(tree.Path{"n"}, 1)), map[string]int{"a": 1}
		declare := func(kind string) cluster.Op {
			return cluster.Declare(cluster.Recipe{Path: tree.Path{"r"}, Kind: kind, Class: cluster.ClassLive, Optional: true})
		}
		put := cluster.Put(tree.Path{"r"}, object)
		for name, ops := range map[string][]cluster.Op{
			"after a put":         {put, cluster.Remove(nil)},
			"after a declaration": {declare("mine"), cluster.Remove(nil)},
			"a put":               {put, cluster.Put(nil, object)},
			"a declaration":       {put, declare("")},
		} {
			ops = slices.Concat(once, ops)
			for _, write := range []cluster.Transaction{{Then: ops}, {Else: ops}} {
				if _, err := node.Decide(t.Context(), write); !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "operation 4:") {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	})
}

func TestSkippedOperationsAreNotValidated(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		ctx, marker := t.Context(), tree.Path{"seen", "a"}
		if _, err := node.Apply(ctx, cluster.Once(marker)...); err != nil {
			t.Fatal(err)
		}
		once := cluster.Once(marker, cluster.Put(tree.Path{"o"}, map[string]int{"a": 1}), cluster.Remove(nil))
		if _, err := node.Apply(ctx, once...); err != nil {
			t.Errorf("a duplicate: %v", err)
		}
		// The node does not predict that deleting the parent deletes the marker.
		_, err := node.Apply(ctx, slices.Insert(once, 0, cluster.Delete(marker[:1]))...)
		if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "operation 4:") {
			t.Errorf("a mispredicted duplicate: %v", err)
		}
		full := slices.Repeat([]cluster.Op{cluster.Add(tree.Path{"sums", "n"}, 1)}, protocol.MaxOperations)
		_, err = node.Apply(ctx, append(full, cluster.DeleteWhenEmpty(tree.Path{"sums"}))...)
		if !errors.Is(err, cluster.ErrTooLarge) {
			t.Errorf("a cleanup beyond the limit of operations: %v", err)
		}
	})
}
