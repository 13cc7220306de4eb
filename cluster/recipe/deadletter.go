package recipe

import (
	"context"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// DeadLetter is a task that has used up its deliveries.
type DeadLetter struct {
	// Key and Value are those of the task.
	Key   string
	Value tree.Value
	// Deliveries is how many times the task was delivered.
	Deliveries int
	// Reason is the last reason that [Task.Fail] recorded, if any.
	Reason string
}

// DeadLetters returns the dead letters, in the order in which their tasks were put. It performs a
// linearizable read, and blocks until that read completes or ctx is done.
func (q *Queue) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	now, err := q.node.Read(ctx)
	if err != nil {
		return nil, wrap("dead letters", q.path, err)
	}
	dead, _ := now.Get(q.dead)
	letters := make([]DeadLetter, 0, dead.Len())
	for key, item := range dead.Children() {
		task := taskOf(q, item)
		letters = append(letters, DeadLetter{key, task.value, task.Deliveries(), task.reason})
	}
	return letters, nil
}

// Requeue atomically moves the dead letter with the given key back into the queue, where it keeps its
// key and reason and gets all its deliveries again. It returns [cluster.ErrNotFound] if there is no such
// dead letter, so it is safe to call again after any error.
func (q *Queue) Requeue(ctx context.Context, key string) error {
	_, err := q.node.Transact(ctx, func(tx *cluster.Tx) error {
		letter, _ := tx.Get(q.dead.Child(key))
		return tx.Do(cluster.Remove(q.dead.Child(key)), cluster.Insert(q.tasks.Child(key), letter),
			cluster.Set(q.tasks.Child(key).Child("deliveries"), 0), cluster.DeleteWhenEmpty(q.tasks), cluster.DeleteWhenEmpty(q.path))
	})
	return wrap("requeue", q.path, err)
}
