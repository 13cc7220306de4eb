package cluster

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/audit"
	"example.com/gstate/fsm/protocol"
)

// AuditRecord is one administrative action in the audit trail; see [Node.Audit].
type AuditRecord struct {
	// Sequence numbers the records from 1. A missing number is that of a discarded record.
	Sequence uint64
	// Time is the leader's clock when it proposed the record, in UTC. It never decreases.
	Time time.Time
	// Author is the caller (see [WithAuthor]), or else the node that was called. For an action of the
	// cluster itself it starts with "gstate:".
	Author string
	// Action says what was done, such as "member.remove", and Arguments has the details.
	Action    string
	Arguments map[string]string
	// Revision is the tree's revision when the record was added, which includes the action's own write.
	Revision uint64
}

// Audit returns an iterator over the audit trail, newest first. It starts below the sequence number
// before, or with the newest record if before is 0. The trail records membership changes, leadership
// transfers, changes of settings and quotas, compactions, backups, restores, reverts and writes under [WithAudit].
//
// The trail is replicated state. It survives restarts, snapshots, compactions, restores and reverts, but a backup does
// not include it. Records do not count toward a quota or the memory limit. An HTTP caller chooses neither its name nor
// the action, and can only mark a permitted write of its own as an import. Go code is trusted, and can record anything.
//
// A write and its record are one atomic step, and a retry adds no second record. The record follows separately only
// if it would take the write beyond 4 MiB. One write adds at most 64 records for changes to quotas and settings, and the
// argument "omitted" of the last record counts the remaining changes. A membership change is recorded by its own log entry,
// so the record survives a failure of the leader. If the log is stalled at that moment, the leader may have to add the
// record afterwards.
//
// A backup or a leadership transfer is recorded after it has happened. The call waits for that record for at most the
// election timeout. Without a quorum, a node keeps up to 256 such records in memory and adds them when the quorum returns.
// They are lost if the node stops first. If a node cannot add a record, only that node logs the action, with recorded=false.
//
// The trail has two parts of [fsm.MaxAuditRecords] records each. The first holds the actions that need admin permission
// over HTTP, and the second all others. When a part is full, the cluster finds the author with the most records in that
// part, and drops the oldest record of that author's most frequent action. An author that floods the trail therefore
// cannot displace the records of an author that has fewer. Gaps in the sequence numbers show that records were dropped.
//
// Audit reads this node's state and does not block, so it works without a quorum; call [Node.Read] first to
// include every acknowledged action. It fails as [Node.ReadLocal] does.
func (n *Node) Audit(before uint64) (iter.Seq[AuditRecord], error) {
	if _, err := n.ReadLocal(); err != nil {
		return nil, err
	}
	records := n.applied.State().AuditTrail(0, before-1)
	return func(yield func(AuditRecord) bool) {
		for r := range records {
			if !yield(AuditRecord{r.Sequence, time.UnixMicro(r.Time).UTC(), r.Author, r.Action.Name, r.Action.Arguments, r.Revision}) {
				return
			}
		}
	}, nil
}

// WithAudit returns a context whose first successful write also adds a record to the audit trail, atomically,
// with the write's time and author; see [Node.Audit]. Further writes, also concurrent or repeated ones, add none.
// Neither does a transaction that takes a branch without operations. If calls are nested, the innermost one counts.
//
// The record never makes a write fail. Names are truncated to 40 bytes. A record keeps at most 16 arguments, and long
// values are truncated so that the action fits in 1 KiB. Every member logs the arguments, so they must hold no secrets.
func WithAudit(ctx context.Context, action string, arguments map[string]string) context.Context {
	return withAction(ctx, callerAction, action, arguments)
}

// actionKey is the context key of a pendingAction.
type actionKey uint8

// A restore or revert has its own key, so that a caller's action does not replace it.
const ownAction, callerAction actionKey = 0, 1

// pendingAction is an action that each write carries until one is known to have succeeded.
type pendingAction struct {
	protocol.Action
	done atomic.Bool
}

func withAction(ctx context.Context, key actionKey, name string, arguments map[string]string) context.Context {
	return context.WithValue(ctx, key, &pendingAction{Action: audit.NewAction(name, arguments)})
}

// hasActions reports whether withAction has added an action to ctx.
func hasActions(ctx context.Context) bool {
	return ctx.Value(ownAction) != nil || ctx.Value(callerAction) != nil
}

// submitAudited sends a command with the pending actions of ctx.
func (n *Node) submitAudited(ctx context.Context, kind protocol.Kind, body []byte) (protocol.Answer, error) {
	var pending []*pendingAction
	var actions []protocol.Action
	for _, key := range [...]actionKey{ownAction, callerAction} {
		if p, ok := ctx.Value(key).(*pendingAction); ok && !p.done.Load() {
			pending, actions = append(pending, p), append(actions, p.Action)
		}
	}
	if pending == nil {
		return n.outbox.Submit(ctx, kind, body)
	}
	body, carried := protocol.AppendActions(body, actions...)
	answer, err := n.outbox.Submit(ctx, kind, body)
	if err != nil || answer.Code != protocol.CodeOK {
		return answer, err
	}
	if kind == protocol.KindApply {
		command, _ := protocol.DecodeCommand(protocol.AppendCommand(nil, kind, protocol.Header{}, body)) // it was applied
		if len(appliedOperations(answer, command.Transaction)) == 0 {
			return answer, nil
		}
	}
	for _, p := range pending {
		if !p.done.Swap(true) && !carried {
			n.audit.Record(ctx, p.Action)
		}
	}
	return answer, nil
}

// appliedOperations returns the branch that a command has taken.
func appliedOperations(answer protocol.Answer, command protocol.Transaction) []protocol.Operation {
	if answer.Else {
		return command.Else
	}
	return command.Operations
}

// auditArguments identifies b in the audit trail.
func (b Backup) auditArguments() map[string]string {
	name, _, _ := strings.Cut(b.Cluster, "\x00") // Recover appends its origins
	return map[string]string{"cluster": name, "revision": fmt.Sprint(b.Tree.Revision()), "taken": b.Time.UTC().Format(time.RFC3339)}
}
