package cluster

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Programs that predate Consume join a lock with the write that the manual describes: insert true, give it a TTL, and
// have the parent deleted when it is empty. That write got the room beyond a limit, so the node adds the mark for them.
// It does so only after a limit has rejected the write, and so declares nothing in a cluster that is not full.

// retryAsLock sends a rejected command again with the mark of a lock, if the command joins one. Otherwise it returns rejection.
func (n *Node) retryAsLock(ctx context.Context, rejected *prepare.Write, rejection fsm.Answer) (fsm.Answer, error) {
	lock := joinedLock(&rejected.Command)
	// A repeated request with an idempotency key must take the same steps.
	if lock == nil || idempotency.FromContext(ctx) != nil {
		return rejection, nil
	}
	// A quota on the parent itself is meant to limit these very items, as in a set of sessions.
	if slices.ContainsFunc(n.Quotas(), func(q QuotaUse) bool { return q.Path.Equal(lock) }) {
		return rejection, nil
	}
	mark := Consume(Recipe{Path: lock, Kind: "lock", Class: ClassLive, Optional: true, Accepts: onlyLeasedLeaves})
	command, count := rejected.Command, len(rejected.Command.Operations)
	command.Operations = append(command.Operations[:count:count], mark.operation)
	answer, err := n.prepareAndSend(ctx, &prepare.Write{Command: command, Groups: rejected.Groups, Declarations: []prepare.Declaration{mark.declaration}})
	if int(answer.At) > len(command.Conditions)+count {
		return rejection, nil // the caller's command has no such operation
	}
	if answer.Code == fsm.CodeOK {
		answer.Results = answer.Results[:min(count, len(answer.Results))]
	}
	return answer, err
}

// joinedLock returns the path of the lock that command joins, or nil if command has any other form.
func joinedLock(command *fsm.Transaction) tree.Path {
	if command.HasElse || len(command.Operations) != 3 {
		return nil
	}
	insert, expire, cleanup := command.Operations[0], command.Operations[1], command.Operations[2]
	if insert.Kind == fsm.OpInsert && insert.Value.Bool() && len(insert.Path) > 1 &&
		expire.Kind == fsm.OpExpire && (expire.OfWritten() || expire.Path.Equal(insert.Path)) &&
		cleanup.Kind == fsm.OpDeleteWhenEmpty && cleanup.Path.Equal(insert.Path[:len(insert.Path)-1]) {
		return cleanup.Path
	}
	return nil
}

func onlyLeasedLeaves(e Existing) bool {
	for key, child := range e.Item.Children() {
		if !child.IsLeaf() || !e.Leased(key) {
			return false
		}
	}
	return e.Item.Kind() == tree.Object
}
