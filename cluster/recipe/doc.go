// Package recipe provides coordination primitives on top of a gstate cluster:
//
//   - [Mutex], [RWMutex] and [Semaphore]: fair distributed locks with fencing
//     tokens.
//   - [Election]: leader election among the instances of a service.
//   - [Barrier]: a rendezvous of n parties.
//   - [Counter] and [IDs]: an atomic counter and a unique ID generator.
//   - [Jobs]: typed background jobs, with workers that retry, time out and stop gracefully.
//   - [Queue]: a work queue with at-least-once delivery, delayed tasks, backoff and dead letters.
//   - [Partitions]: a balanced division of work among the live instances.
//   - [Supervisor]: one running function for each entry of a map, on one of the instances.
//   - [Reconciler]: a controller that calls a function for each entry of a [cluster.Map] or
//     [cluster.Group] that may need work, and retries failures.
//   - [Schedule]: a periodic job, each firing of which runs on one instance.
//   - [Members]: a service registry.
//   - [Reaction]: a change handler that runs on one instance at a time.
//
// For example, to write an item only while holding a lock:
//
//	mutex, err := recipe.NewMutex(node, tree.Path{"locks", "report"}, 0)
//	if err != nil {
//		return err
//	}
//	held, err := mutex.Lock(ctx)
//	if err != nil {
//		return err
//	}
//	defer held.Unlock(ctx)
//	// The cluster rejects this write if the lock has been lost.
//	_, err = node.Set(held.Context(), tree.Path{"report"}, text, held.Condition())
//
// Each recipe stores ordinary items below the path that you give it, and all but [Counter] declare
// that path to the cluster (see [cluster.Declare]). Recipes may nest. A recipe's calls fail with
// [cluster.ErrWrongKind] if the path is that of another kind of recipe, or has other data under the
// recipe's own keys. Locks, elections and registries also refuse a path that holds permanent data.
// Replacing an item deletes the recipes within it, so keep a lock outside the record that it guards.
//
// A lock, election, barrier, queue, registry or set of partitions that is not in use leaves
// no items behind. All recipes are safe for concurrent use.
//
// Locks are leases: if the holder crashes or loses contact with the quorum, the
// lock is released after about its TTL. A paused process can act after that, so
// guard writes to the tree with [Held.Condition] and external writes with
// [Held.Token].
//
// A full cluster can be drained. At the memory limit, at a quota and on full disks, all
// recipes keep working within a bounded room, except for [Queue.Put], [Queue.PutAt]
// and [Counter.Add]. The operations that you add to [Task.Ack] get that room too, if their values are
// no larger than the task and the task counts toward the same limit. Otherwise they count as an
// ordinary write, as those of [Firing.Commit] do.
//
// Errors wrap [ErrLost], [ErrLocked], [ErrReplaced] or an error of package cluster;
// test them with [errors.Is]. See docs/recipes.md for each recipe's guarantees,
// limits and layout in the tree.
package recipe
