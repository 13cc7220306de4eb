package controllers

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestTransactionOfACall(t *testing.T) {
	type ops = []cluster.Op
	childPath, tenant := tree.Path{"children", "a00"}, firstAppPath[:2]
	child, status := cluster.Put(childPath, 1), cluster.Put(firstAppPath.Child("status"), 1)
	plan, deletion := cluster.Put(tenant.Child("plan"), 1), cluster.Delete(firstAppPath)
	// Another writer applies meanwhile between the reads and the write of the transaction's first attempt.
	for name, test := range map[string]struct {
		deleted        bool
		own, meanwhile ops
		err            error
		hasChild       bool
		furtherCalls   int64
	}{
		"a child and the status": {own: ops{child, status}, hasChild: true},
		"only a child":           {own: ops{child}, hasChild: true},
		"a generated key":        {own: ops{cluster.Create(firstAppPath.Child("events"), 1)}, meanwhile: ops{child}, hasChild: true},
		"a failed operation":     {own: ops{child, cluster.Insert(firstAppPath, 1)}, err: cluster.ErrExists},
		"a new spec":             {own: ops{child, status}, meanwhile: replacements["a Put"].ops, hasChild: true, furtherCalls: 1},
		"only another's write":   {meanwhile: ops{plan}, furtherCalls: 1},
		"its own deletion":       {own: ops{child, deletion}, hasChild: true, furtherCalls: 1},
		"a deleted entry":        {own: ops{child, status}, meanwhile: ops{deletion}, err: cluster.ErrNotFound, furtherCalls: 1},
		"a recreated entry":      {own: ops{child}, meanwhile: replacements["an equal value"].ops, err: cluster.ErrNotFound, furtherCalls: 1},
		"a cleanup":              {deleted: true, own: ops{child}, hasChild: true},
		"a late cleanup":         {deleted: true, own: ops{child}, meanwhile: replacements["a Put"].ops, err: cluster.ErrNotFound, furtherCalls: 1},
		"a lost partition":       {own: ops{child}, meanwhile: ops{cluster.Delete(controllerPath)}, err: recipe.ErrLost, furtherCalls: 1},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, meanwhile := c.Node("a"), test.meanwhile
				putApps(t, node, 1, 1)
				var calls atomic.Int64
				defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) error {
					if test.deleted && entry.Exists && calls.Load() == 0 || calls.Add(1) > 1 {
						return nil
					}
					if clear(entry.Path()); !slices.Equal(entry.Path(), firstAppPath) {
						t.Errorf("Path is %v, want %v", entry.Path(), firstAppPath)
					}
					entry.DependOn(tenant)
					_, err := entry.Transact(t.Context(), func(tx *cluster.Tx) error {
						if meanwhile != nil {
							scenarios.MustApply(t, node, meanwhile...)
							meanwhile = nil
						}
						return tx.Do(test.own...)
					})
					if !errors.Is(err, test.err) {
						t.Errorf("Transact: %v, want %v", err, test.err)
					}
					return nil
				})()
				if c.Advance(time.Second); test.deleted {
					scenarios.MustApply(t, node, deletion)
				}
				c.Advance(5 * time.Second)
				if _, hasChild := node.Tree().Get(childPath); hasChild != test.hasChild || calls.Load()-1 != test.furtherCalls {
					t.Errorf("child: %t, %d further calls; want %t and %d", hasChild, calls.Load()-1, test.hasChild, test.furtherCalls)
				}
			})
		})
	}
}

func TestLiteralReconciliation(t *testing.T) {
	entry := &reconciliation{Key: firstAppPath.String(), Exists: true}
	entry.After(time.Second)
	entry.DependOn(tree.Path{"config"})
	_ = entry.Condition()
	select {
	case <-entry.Stopping():
		t.Error("the call is stopping")
	default:
	}
	if !slices.Equal(entry.Path(), firstAppPath) || entry.Index() != 0 || entry.Token() != 0 {
		t.Errorf("Path, Index and Token are %v, %d and %d; want %v, 0 and 0", entry.Path(), entry.Index(), entry.Token(), firstAppPath)
	}
	if err := setStatus(t.Context(), entry, 1); !errors.Is(err, cluster.ErrInvalid) {
		t.Errorf("Update: %v, want ErrInvalid", err)
	}
	if _, err := entry.Transact(t.Context(), func(*cluster.Tx) error { return nil }); !errors.Is(err, cluster.ErrInvalid) {
		t.Errorf("Transact: %v, want ErrInvalid", err)
	}
}

// The function is that of "Writing child objects" in docs/controllers.md.
func TestChildObjectIsRepairedOnlyIfItIsADependency(t *testing.T) {
	for _, depends := range []bool{false, true} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node, route := c.Node("a"), tree.Path{"routes", "t0000", "a00"}
			putApps(t, node, 1, 1)
			var calls atomic.Int64
			defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) error {
				calls.Add(1)
				if depends {
					entry.DependOn(route)
				}
				_, err := entry.Transact(ctx, func(tx *cluster.Tx) error {
					if err := tx.Put(route, entry.Value.Spec); err != nil {
						return err
					}
					return nestedApps(node).Ref(entry.Key).UpdateIn(tx, func(current app) (app, error) {
						current.Status = entry.Value.Spec
						return current, nil
					})
				})
				return err
			})()
			c.Advance(3 * time.Second)
			scenarios.MustApply(t, node, cluster.Delete(route))
			c.Advance(10 * time.Second)
			wantCalls := int64(1)
			if depends {
				wantCalls = 4 // each of the two writes of the route causes one more
			}
			_, exists := node.Tree().Get(route)
			if exists != depends || calls.Load() != wantCalls {
				t.Errorf("with DependOn %t, the route exists: %t, after %d calls; want %d", depends, exists, calls.Load(), wantCalls)
			}
		})
	}
}
