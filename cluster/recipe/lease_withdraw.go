package recipe

import (
	"context"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// A call that gives up deletes its entry before it returns. The caller may be about to shut the node down,
// and an entry that outlived its node would block the others until its lease expired.

// abandon ends the lease locally and withdraws its item.
func (l *lease) abandon() {
	l.stopRefresh()
	withdraw(l.node, l.path, l.ttl, l.token)
}

// withdraw deletes the leased item that the revision token created, and waits briefly for that.
func withdraw(node Node, path tree.Path, ttl time.Duration, token uint64) {
	awaitBriefly(func() { cleanUp(node, ttl, removeHeld(path, token)) })
}

// withdrawUnknown is like withdraw, for an item whose creation has an unknown outcome.
func withdrawUnknown(node Node, path tree.Path, ttl time.Duration, id cluster.WriteID) {
	awaitBriefly(func() {
		ctx, cancel := context.WithTimeout(context.Background(), ttl)
		defer cancel()
		if result, err := node.Outcome(ctx, id); err == nil {
			cleanUp(node, ttl, removeHeld(path, result.Revision))
		}
	})
}

func removeHeld(path tree.Path, token uint64) cluster.Op {
	return cluster.Remove(path).If(cluster.Held(path, token))
}

// awaitBriefly runs f, and waits for it for at most leaveTimeout. After that, f continues in the background.
func awaitBriefly(f func()) {
	running, done := context.WithCancel(context.Background())
	go func() {
		defer done()
		f()
	}()
	ctxutil.Sleep(running, leaveTimeout)
}

// cleanUp applies a deletion. It gives up when the item's lease would have expired anyway, or when the node is closed.
func cleanUp(node Node, ttl time.Duration, deletion cluster.Op) {
	ctx, cancel := context.WithTimeout(context.Background(), ttl)
	defer cancel()
	_, _ = node.Apply(ctx, deletion)
}
