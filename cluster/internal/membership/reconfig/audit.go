package reconfig

import (
	"cmp"
	"context"

	"example.com/gstate/cluster/internal/audit"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/fsm/protocol"
)

// The authors of the changes that no caller has asked for.
const (
	autopilotAuthor = "gstate:autopilot"
	// joinAuthor stands for a node that joins, or reports its new address.
	joinAuthor = "gstate:join"
)

var auditedActions = map[changeAction]string{
	Add: protocol.ActionMemberAdd, Move: protocol.ActionMemberMove, Promote: protocol.ActionMemberPromote, Demote: protocol.ActionMemberDemote, Remove: protocol.ActionMemberRemove,
}

// announceShare is the part of the election timeout for which a step waits for its announcement. The wait is
// short, because the step may be what lets the cluster commit again.
const announceShare = 20

// announce puts the action of a change into the log before the next step, so that the step's own entry adds the
// record to the audit trail. It returns false if the step may overtake the announcement. The caller must then
// record the action afterwards, and the action's ID prevents a second record.
func (m *Manager) announce(ctx context.Context, c Change, a protocol.Action) bool {
	if m.Applied.Level() < protocol.MinLevel {
		return true
	}
	// A caller that gives up must not get the step without its announcement.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.ElectionTimeout/announceShare)
	defer cancel()
	_, err := m.Proposer.Propose(ctx, [][]byte{protocol.EncodeAction(protocol.KindAnnounce, author.Clean(c.author()), a)})
	return err == nil
}

// auditAction describes a change of the configuration for the audit trail.
func (c Change) auditAction() protocol.Action {
	arguments := map[string]string{"member": c.Member}
	if c.Address != "" {
		arguments["address"] = c.Address
	}
	return audit.NewAction(auditedActions[c.Action], arguments)
}

func (c Change) author() string { return cmp.Or(c.Author, joinAuthor) }

// recordTransfer records a successful transfer of the leadership from the given member. reason may be empty.
func (m *Manager) recordTransfer(ctx context.Context, name, from, to, reason string) {
	if from == to {
		return
	}
	arguments := map[string]string{"from": from, "to": to}
	if reason != "" {
		arguments["reason"] = reason
	}
	m.Record(author.With(ctx, name), audit.NewAction(protocol.ActionLeaderTransfer, arguments))
}
