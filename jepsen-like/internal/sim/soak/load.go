package soak

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// loadTTL is the longest TTL of an item that is left to expire.
const loadTTL = 20 * time.Second

// load is the soak test's workload. Its data is bounded, so any growth is a leak.
type load struct {
	writes, unknown, transactions, leases, locks, reads, events atomic.Int64
}

// loads are the clients' activities.
var loads = []func(l *load, ctx context.Context, c *world.Client, n *cluster.Node) error{
	(*load).write, (*load).lease, (*load).abandon, (*load).transact, (*load).lock, (*load).watch,
}

// run repeats one activity on random nodes until ctx is done.
func (l *load) run(ctx context.Context, c *world.Client, do func(l *load, ctx context.Context, c *world.Client, n *cluster.Node) error) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(c.Random.IntN(2000)) * time.Millisecond)
		n := c.Node(c.Peers[c.Random.IntN(len(c.Peers))].ID)
		if n == nil {
			continue
		}
		limit := time.Duration(1+c.Random.IntN(8000)) * time.Millisecond
		attempt, cancel := context.WithTimeout(context.Background(), limit)
		err := do(l, attempt, c, n)
		cancel()
		if err != nil && !world.Expected(err) && !errors.Is(err, recipe.ErrLost) && !errors.Is(err, recipe.ErrLocked) {
			c.Find("under load: %v", err)
		}
	}
}

const (
	// The load overwrites loadItems items and loadLists lists of loadElements elements.
	loadItems, loadLists, loadElements = 300, 5, 50
)

// fill writes everything that the load overwrites later, so that the size is constant.
func (l *load) fill(ctx context.Context, n *cluster.Node) error {
	var ops []cluster.Op
	for i := range loadItems {
		ops = append(ops, cluster.Set(itemPath(i), strings.Repeat("x", 100)))
	}
	for i := range loadLists {
		ops = append(ops, cluster.Set(loadList(i), make([]int, loadElements)))
	}
	for _, path := range left {
		ops = append(ops, cluster.Set(path, map[string]any{}))
	}
	_, err := n.Apply(ctx, append(ops, cluster.Set(tree.Path{"guarded"}, 0))...)
	return err
}

func itemPath(i int) tree.Path { return tree.Path{"load", fmt.Sprint(i)} }

func loadList(i int) tree.Path { return tree.Path{"list", fmt.Sprint(i)} }

// write overwrites an item and increments the total.
func (l *load) write(ctx context.Context, c *world.Client, n *cluster.Node) error {
	text := strings.Repeat(fmt.Sprint(c.Random.IntN(10)), 100)
	_, err := n.Apply(ctx, cluster.Set(itemPath(c.Random.IntN(loadItems)), text), cluster.Add(counter.TotalPath(), 1))
	switch {
	case err == nil:
		l.writes.Add(1)
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		l.unknown.Add(1)
	}
	return err
}

// lease creates an item that expires, and may renew its lease.
func (l *load) lease(ctx context.Context, c *world.Client, n *cluster.Node) error {
	path := tree.Path{"leased", fmt.Sprint(c.Process, "-", c.Instant.Add(1))}
	ttl := time.Duration(1+c.Random.IntN(int(loadTTL.Seconds()))) * time.Second
	_, err := n.Apply(ctx, cluster.Insert(path, true), cluster.Expire(path, ttl))
	if err == nil && c.Random.IntN(2) == 0 {
		_, err = n.Apply(ctx, cluster.Expire(path, ttl).If(cluster.Exists(path)))
	}
	if err == nil {
		l.leases.Add(1)
	}
	return err
}

// abandonedPath holds the items that are removed before their leases expire.
var abandonedPath = tree.Path{"abandoned"}

// abandon creates an item with a very long lease and removes it.
func (l *load) abandon(ctx context.Context, c *world.Client, n *cluster.Node) error {
	path := abandonedPath.Child(fmt.Sprint(c.Process, "-", c.Instant.Add(1)))
	_, err := n.Apply(ctx, cluster.Insert(path, true), cluster.Expire(path, 1000*time.Hour))
	if err != nil {
		return err
	}
	_, err = n.Apply(ctx, cluster.Remove(path))
	return err
}

// transact appends to a list and trims its start. A node that has just started may have no list
// yet, which causes a conflict and a retry.
func (l *load) transact(ctx context.Context, c *world.Client, n *cluster.Node) error {
	path := loadList(c.Random.IntN(loadLists))
	_, err := n.Transact(ctx, func(tx *cluster.Tx) error {
		value, _ := tx.Get(path)
		list := append(world.Elements(value), c.Random.IntN(1000))
		return tx.Do(cluster.Set(path, list[max(0, len(list)-loadElements):]))
	})
	if err == nil {
		l.transactions.Add(1)
	}
	return err
}

// lock acquires a lock, writes under it and releases it. One time in ten it first waits until the
// lock is lost or loadTTL has passed.
func (l *load) lock(ctx context.Context, c *world.Client, n *cluster.Node) error {
	mutex, err := recipe.NewMutex(n, tree.Path{"lock", fmt.Sprint(c.Random.IntN(3))}, loadTTL/2)
	if err != nil {
		return err
	}
	held, err := mutex.Lock(ctx)
	if err != nil {
		return err
	}
	l.locks.Add(1)
	_, err = n.Apply(ctx, cluster.Set(tree.Path{"guarded"}, int64(held.Token())).If(held.Condition()))
	if c.Random.IntN(10) == 0 {
		timer := time.NewTimer(loadTTL)
		defer timer.Stop()
		select {
		case <-held.Context().Done():
		case <-timer.C:
		}
	}
	return errors.Join(err, held.Unlock(ctx))
}

// watch follows the writes until ctx is done, and then reads.
func (l *load) watch(ctx context.Context, _ *world.Client, n *cluster.Node) error {
	for _, err := range n.Watch(ctx, tree.Subtree(tree.Path{"load"})) {
		if err != nil {
			break
		}
		l.events.Add(1)
	}
	again, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := n.Read(again)
	if err == nil {
		l.reads.Add(1)
	}
	return err
}
