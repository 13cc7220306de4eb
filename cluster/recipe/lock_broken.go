package recipe

import (
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// watchAfter is how long a lock is held before its holder watches its entry. Most locks are released earlier, and
// never pay for the watch.
const watchAfter = 100 * time.Millisecond

// endWhenBroken ends the lease as soon as the local tree lacks its item, rather than at the next refresh. The goroutine
// ends with the lease. If the watch fails, the refresh still finds the loss.
func (l *lease) endWhenBroken() {
	time.AfterFunc(watchAfter, func() {
		if l.ctx.Err() != nil {
			return
		}
		for _, err := range l.node.Watch(l.ctx, tree.Subtree(l.path), cluster.OnlyChanges()) {
			if err != nil {
				return
			}
			l.verify()
		}
	})
}
