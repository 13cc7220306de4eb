package cluster

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// preparedTTL is how long a node keeps a prepared restore whose final command does not come.
const preparedTTL = 30 * time.Second

// prepareRestore makes all nodes build the restored tree in the background, and waits until this node has.
// body is that of the restore command. It fails only if ctx is done: without a preparation, the restore
// merely stalls other writes for longer.
func (n *Node) prepareRestore(ctx context.Context, body []byte) error {
	if n.applied.Level() < fsm.KindPrepareRestore.Level() {
		return nil
	}
	ctx, cancel := n.tasks.Bind(ctx)
	defer cancel()
	_, err := n.outbox.Submit(ctx, fsm.KindPrepareRestore, body)
	if p, began := n.applied.State().Preparation, time.Now(); err == nil && p != nil {
		select {
		case <-p.Done():
			lifecycle.Sleep(ctx, time.Since(began)/4) // other nodes may be a little slower
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// startPreparation runs p for the tree base in the background, and holds its result until the restore or
// another command makes it obsolete. The account already expects the memory of a staged backup.
func (n *Node) startPreparation(p *fsm.Preparation, base *tree.Tree) {
	n.tasks.Go(func(ctx context.Context) {
		job := n.account.Begin()
		defer job.End()
		defer p.Discard()
		job.Keep(base)
		p.Run(ctx)
		ctx, cancel := context.WithTimeout(ctx, preparedTTL)
		defer cancel()
		_, _ = n.applied.Await(ctx, func(s fsm.State) bool { return s.Preparation != p })
	})
}
