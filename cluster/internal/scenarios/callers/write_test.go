package callers

import (
	"fmt"
	"io"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

func TestOneOfConcurrentConditionalWritesWins(t *testing.T) {
	calls := map[string]func(f *fixture, n int, c cluster.Condition) error{
		"Node.Put":     func(f *fixture, n int, c cluster.Condition) error { return errOf(f.node.Put(f.ctx, f.path, n, c)) },
		"Node.Set":     func(f *fixture, n int, c cluster.Condition) error { return errOf(f.node.Set(f.ctx, f.path, n, c)) },
		"Node.Update":  func(f *fixture, n int, c cluster.Condition) error { return errOf(f.node.Update(f.ctx, f.path, n, c)) },
		"Node.Replace": func(f *fixture, n int, c cluster.Condition) error { return errOf(f.node.Replace(f.ctx, f.path, n, c)) },
		"Node.Apply":   func(f *fixture, n int, c cluster.Condition) error { return f.apply(cluster.Put(f.path, n).If(c)) },
		"Node.Decide": func(f *fixture, n int, c cluster.Condition) error {
			return errOf(f.node.Decide(f.ctx, cluster.Transaction{If: []cluster.Condition{c}, Then: f.ref().PutOps(n)}))
		},
		"Tx.Put": func(f *fixture, n int, c cluster.Condition) error {
			return f.transact(func(tx *cluster.Tx) error { return tx.Put(f.path, n, c) })
		},
		"Ref.PutIn": func(f *fixture, n int, c cluster.Condition) error {
			return f.transact(func(tx *cluster.Tx) error { return f.ref().PutIn(tx, n, c) })
		},
		"Ref.UpdateIn": func(f *fixture, n int, c cluster.Condition) error {
			return f.transact(func(tx *cluster.Tx) error { return f.ref().UpdateIn(tx, becomes(n), c) })
		},
		"Ref.Put":    func(f *fixture, n int, c cluster.Condition) error { return errOf(f.ref().Put(f.ctx, n, c)) },
		"Ref.Update": func(f *fixture, n int, c cluster.Condition) error { return errOf(f.ref().Update(f.ctx, becomes(n), c)) },
		"Ref.Upsert": func(f *fixture, n int, c cluster.Condition) error {
			return errOf(f.ref().Upsert(f.ctx, becomes(n).upsert, c))
		},
		"Map.Put": func(f *fixture, n int, c cluster.Condition) error { return errOf(f.items().Put(f.ctx, "x", n, c)) },
		"Map.Update": func(f *fixture, n int, c cluster.Condition) error {
			return errOf(f.items().Update(f.ctx, "x", becomes(n), c))
		},
		"Map.Upsert": func(f *fixture, n int, c cluster.Condition) error {
			return errOf(f.items().Upsert(f.ctx, "x", becomes(n).upsert, c))
		},
		"Setting.Put": func(f *fixture, n int, c cluster.Condition) error { return errOf(f.setting().Put(f.ctx, n, c)) },
		"Setting.Update": func(f *fixture, n int, c cluster.Condition) error {
			return errOf(f.setting().Update(f.ctx, becomes(n), c))
		},
	}
	forEach(t, calls, func(f *fixture, write func(*fixture, int, cluster.Condition) error) {
		for _, unchanged := range []func(revision uint64) cluster.Condition{
			func(revision uint64) cluster.Condition { return cluster.Unmodified(f.path, revision) },
			func(revision uint64) cluster.Condition { return cluster.ItemUnmodified(f.path, revision) },
			func(uint64) cluster.Condition { return cluster.Equals(f.path, -1) },
			func(uint64) cluster.Condition { return cluster.Matches(tree.Subtree(f.path), -1) },
		} {
			condition := unchanged(scenarios.Must(f.other.Put(f.ctx, f.path, -1)))
			won := f.winners(cluster.ErrConflict, func(caller int) error { return write(f, caller, condition) })
			if f.equal("winners", len(won), 1) {
				f.equal("stored value", f.stored(f.path), won[0])
			}
		}
	})
}

func TestOneOfConcurrentInsertsWins(t *testing.T) {
	calls := map[string]func(f *fixture, n int) error{
		"Node.Insert":   func(f *fixture, n int) error { return errOf(f.node.Insert(f.ctx, f.path, n)) },
		"Ref.Insert":    func(f *fixture, n int) error { return errOf(f.ref().Insert(f.ctx, n)) },
		"Map.Insert":    func(f *fixture, n int) error { return errOf(f.items().Insert(f.ctx, "x", n)) },
		"Ref.InsertOps": func(f *fixture, n int) error { return f.apply(f.ref().InsertOps(n)...) },
		"Tx.Do": func(f *fixture, n int) error {
			return f.transact(func(tx *cluster.Tx) error { return tx.Do(cluster.Insert(f.path, n)) })
		},
		"Ref.Upsert": func(f *fixture, n int) error {
			return errOf(f.ref().Upsert(f.ctx, func(_ int, exists bool) (int, error) {
				if exists {
					return 0, cluster.ErrExists
				}
				return n, nil
			}))
		},
	}
	forEach(t, calls, func(f *fixture, insert func(*fixture, int) error) {
		for range rounds {
			won := f.winners(cluster.ErrExists, func(caller int) error { return insert(f, caller) })
			if f.equal("winners", len(won), 1) {
				f.equal("stored value", f.stored(f.path), won[0])
			}
			f.ok(errOf(f.other.Remove(f.ctx, f.path)))
		}
	})
}

func TestOneOfConcurrentRemovalsWins(t *testing.T) {
	calls := map[string]func(f *fixture) error{
		"Node.Remove": func(f *fixture) error { return errOf(f.node.Remove(f.ctx, f.path)) },
		"Ref.Remove":  func(f *fixture) error { return errOf(f.ref().Remove(f.ctx)) },
		"Map.Remove":  func(f *fixture) error { return errOf(f.items().Remove(f.ctx, "x")) },
		"Node.Delete": func(f *fixture) error { return errOf(f.node.Delete(f.ctx, f.path, cluster.Exists(f.path))) },
		"Ref.Delete":  func(f *fixture) error { return errOf(f.ref().Delete(f.ctx, cluster.Exists(f.path))) },
		"Map.Delete":  func(f *fixture) error { return errOf(f.items().Delete(f.ctx, "x", cluster.Exists(f.path))) },
		"Tx.Do": func(f *fixture) error {
			return f.transact(func(tx *cluster.Tx) error { return tx.Do(cluster.Remove(f.path)) })
		},
	}
	forEach(t, calls, func(f *fixture, remove func(*fixture) error) {
		for range rounds {
			f.ok(errOf(f.other.Insert(f.ctx, f.path, 1)))
			f.equal("winners", len(f.winners(cluster.ErrNotFound, func(int) error { return remove(f) })), 1)
		}
	})
}

func TestOneOfConcurrentRevertsAndRestoresWins(t *testing.T) {
	calls := map[string]func(f *fixture, b cluster.Backup, c cluster.Condition) error{
		"Node.Revert": func(f *fixture, b cluster.Backup, c cluster.Condition) error {
			return errOf(f.node.Revert(f.ctx, f.path, b.Tree.Revision(), c))
		},
		"Node.Restore": func(f *fixture, b cluster.Backup, c cluster.Condition) error {
			return errOf(f.node.Restore(f.ctx, b, nil, c))
		},
	}
	forEach(t, calls, func(f *fixture, undo func(*fixture, cluster.Backup, cluster.Condition) error) {
		f.ok(f.apply(cluster.Put(f.path, 1)))
		backup := scenarios.Must(f.node.Backup(f.ctx, io.Discard))
		unchanged := cluster.Unmodified(f.path, scenarios.Must(f.ref().Put(f.ctx, 2)))
		f.equal("winners", len(f.winners(cluster.ErrConflict, func(int) error { return undo(f, backup, unchanged) })), 1)
		f.equal("stored value", f.stored(f.path), 1)
	})
}

func TestConcurrentWritesStayWithinAQuota(t *testing.T) {
	calls := map[string]func(f *fixture, key string) error{
		"Map.Put":    func(f *fixture, key string) error { return errOf(f.items().Put(f.ctx, key, 1)) },
		"Map.Upsert": func(f *fixture, key string) error { return errOf(f.items().Upsert(f.ctx, key, becomes(1).upsert)) },
		"Map.Create": func(f *fixture, key string) error {
			_, _, err := f.items().Create(f.ctx, 1)
			return err
		},
		"Ref.PutIn": func(f *fixture, key string) error {
			return f.transact(func(tx *cluster.Tx) error { return f.items().Ref(key).PutIn(tx, 1) })
		},
	}
	forEach(t, calls, func(f *fixture, add func(*fixture, string) error) {
		f.ok(f.node.SetQuota(f.ctx, f.items().Path(), cluster.Quota{Items: 3}))
		won := f.winners(cluster.ErrQuota, func(caller int) error { return add(f, fmt.Sprint("k", caller)) })
		f.equal("winners", len(won), 3)
		f.equal("entries", scenarios.Must(f.items().Len()), 3)
	})
}

// writes holds the calls that apply several operations as one write.
var writes = map[string]func(f *fixture, ops ...cluster.Op) error{
	"Node.Apply": func(f *fixture, ops ...cluster.Op) error { return f.apply(ops...) },
	"Node.Decide": func(f *fixture, ops ...cluster.Op) error {
		return errOf(f.node.Decide(f.ctx, cluster.Transaction{Then: ops}))
	},
	"Tx.Do": func(f *fixture, ops ...cluster.Op) error {
		return f.transact(func(tx *cluster.Tx) error { return tx.Do(ops...) })
	},
	"Queue.Put": func(f *fixture, ops ...cluster.Op) error { return errOf(f.queue().Put(f.ctx, 1, ops...)) },
}

func TestConcurrentWritesAreAllOrNothing(t *testing.T) {
	forEach(t, writes, func(f *fixture, write func(*fixture, ...cluster.Op) error) {
		for round := range rounds {
			f.winners(cluster.ErrExists, func(int) error { return write(f, cluster.Add(f.tally(), 1), cluster.Insert(f.path, 1)) })
			f.equal("applied writes", f.stored(f.tally()), round+1)
			f.ok(errOf(f.other.Remove(f.ctx, f.path)))
		}
	})
}

func TestOnceDropsConcurrentDuplicates(t *testing.T) {
	forEach(t, writes, func(f *fixture, write func(*fixture, ...cluster.Op) error) {
		once, always := f.tally().Child("once"), f.tally().Child("always")
		for round := range rounds {
			together(func(int) {
				f.ok(write(f, append(cluster.Once(f.path, cluster.Add(once, 1)), cluster.Add(always, 1))...))
			})
			f.equal("guarded operations", f.stored(once), round+1)
			f.equal("other operations", f.stored(always), (round+1)*callers)
			f.ok(errOf(f.other.Remove(f.ctx, f.path)))
		}
	})
}

func TestConcurrentLeasesKeepTheirOwnTTLs(t *testing.T) {
	calls := map[string]func(f *fixture, r cluster.Ref[int], ttl time.Duration) error{
		"Ref.Expire": func(f *fixture, r cluster.Ref[int], ttl time.Duration) error { return errOf(r.Expire(f.ctx, ttl)) },
		"Ref.Put": func(f *fixture, r cluster.Ref[int], ttl time.Duration) error {
			return errOf(r.WithTTL(ttl).Put(f.ctx, 1))
		},
		"Ref.Update": func(f *fixture, r cluster.Ref[int], ttl time.Duration) error {
			return errOf(r.WithTTL(ttl).Update(f.ctx, becomes(1)))
		},
	}
	forEach(t, calls, func(f *fixture, lease func(*fixture, cluster.Ref[int], time.Duration) error) {
		together(func(caller int) {
			owner, dependent := f.items().Ref(fmt.Sprint("owner", caller)), f.items().Ref(fmt.Sprint("dependent", caller))
			f.ok(f.apply(cluster.Put(owner.Path(), 1), cluster.Put(dependent.Path(), 1),
				cluster.KeepWhile(dependent.Path(), owner.Path()), cluster.OnLeave(dependent.Path(), cluster.Add(f.tally(), 1))))
			ttl, start := time.Duration(caller+1)*300*time.Millisecond, time.Now()
			f.ok(lease(f, owner, ttl))
			for event, err := range dependent.Watch(f.ctx) {
				if !f.ok(err) || !event.Exists {
					break
				}
			}
			if lasted := time.Since(start); lasted < ttl {
				f.errorf("a lease of %v ended after %v", ttl, lasted)
			}
		})
		f.equal("OnLeave operations", f.stored(f.tally()), callers)
	})
}
