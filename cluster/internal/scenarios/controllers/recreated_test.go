package controllers

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

var firstAppPath = tree.Path{"tenants", "t0000", "apps", "a00"}

// replacement replaces the first app, whose spec is 1, by applying ops and then undoing them, if undo says how.
type replacement struct {
	ops   []cluster.Op
	undo  string
	isNew bool
}

var replacements = map[string]replacement{
	"another value":         {ops: []cluster.Op{cluster.Delete(firstAppPath), cluster.Put(firstAppPath, app{Spec: 2})}, isNew: true},
	"an equal value":        {ops: []cluster.Op{cluster.Delete(firstAppPath), cluster.Put(firstAppPath, app{Spec: 1})}, isNew: true},
	"a new parent":          {ops: []cluster.Op{cluster.Delete(firstAppPath[:1]), cluster.Put(firstAppPath, app{Spec: 1})}, isNew: true},
	"a reverted deletion":   {ops: []cluster.Op{cluster.Delete(firstAppPath)}, undo: "revert", isNew: true},
	"a restored deletion":   {ops: []cluster.Op{cluster.Delete(firstAppPath)}, undo: "restore", isNew: true},
	"a Put":                 {ops: []cluster.Op{cluster.Put(firstAppPath, app{Spec: 2})}},
	"a Put of the parent":   {ops: []cluster.Op{cluster.Put(firstAppPath[:3], map[string]app{"a00": {Spec: 2}})}},
	"a revert of a change":  {ops: []cluster.Op{cluster.Put(firstAppPath, app{Spec: 2})}, undo: "revert"},
	"a restore of a change": {ops: []cluster.Op{cluster.Put(firstAppPath, app{Spec: 2})}, undo: "restore"},
}

func (r replacement) apply(t *testing.T, node *cluster.Node) {
	var backup bytes.Buffer
	if r.undo == "restore" {
		scenarios.Must(node.Backup(t.Context(), &backup))
	}
	before := node.Tree().Revision()
	scenarios.MustApply(t, node, r.ops...)
	switch r.undo {
	case "revert":
		scenarios.Must(node.Revert(t.Context(), firstAppPath, before))
	case "restore":
		scenarios.Must(node.Restore(t.Context(), scenarios.Must(cluster.ReadBackup(&backup)), nil))
	}
}

func TestUpdateDoesNotWriteARecreatedEntry(t *testing.T) {
	for name, r := range replacements {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				putApps(t, node, 1, 1)
				var calls atomic.Int64
				replaced, result := make(chan struct{}), make(chan error, 1)
				resume := sync.OnceFunc(func() { close(replaced) })
				defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) error {
					if calls.Add(1) == 1 {
						_, err := entry.Update(ctx, func(a app) (app, error) {
							<-replaced // the first attempt has read the old entry, so only the cluster can reject it
							a.Status = 1
							return a, nil
						})
						result <- err
					}
					return nil
				})()
				defer resume()
				c.Advance(time.Second)
				r.apply(t, node)
				resume()
				c.Advance(time.Second)
				err := <-result
				_, hasStatus := node.Tree().Get(firstAppPath.Child("status"))
				if !r.isNew && (err != nil || !hasStatus) {
					t.Errorf("Update: %v, wrote: %t; want a write", err, hasStatus)
				}
				if r.isNew && (!errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrConflict) || hasStatus || calls.Load() != 2) {
					t.Errorf("Update: %v, wrote: %t, %d calls; want only ErrNotFound, no write and 2 calls", err, hasStatus, calls.Load())
				}
			})
		})
	}
}

func TestEntryThatIsRecreatedWithAnEqualValueGetsACall(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		putApps(t, node, 1, 1)
		var calls atomic.Int64
		defer reconcile(t, node, "a", func(context.Context, *reconciliation) error {
			calls.Add(1)
			time.Sleep(600 * time.Millisecond)
			return nil
		})()
		c.Advance(time.Second)
		for _, name := range []string{"an equal value", "a new parent"} {
			calls.Store(0)
			replacements[name].apply(t, node) // while the entry is idle
			c.Advance(300 * time.Millisecond) // no watch reports an equal value, but the run compares every 250 ms
			replacements[name].apply(t, node) // during its call
			c.Advance(2 * time.Second)
			if got := calls.Load(); got != 2 {
				t.Errorf("%s: %d calls for 2 new entries", name, got)
			}
		}
	})
}
