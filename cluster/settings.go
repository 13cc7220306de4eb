package cluster

import (
	"cmp"
	"context"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Settings holds the cluster-wide limits and the target number of voters. They are replicated
// to every member, including those that join later, but are not part of a [Backup]. Each field
// is an int, and 0 selects its default; [fsm.Settings] gives the ranges.
//
//   - KeyBytes, Depth, ValueBytes: the longest key, deepest item, and longest string or bytes value.
//   - CommandBytes, Operations: the encoded size of a write, and its number of operations.
//   - Sessions: the number of sessions, of which each node that writes has one.
//   - Watches: the number of HTTP watch streams on each member.
//   - Voters: the number of voters that the leader maintains: 3, 5 or 7.
type Settings = fsm.Settings

// SetSettings returns an operation that changes the non-zero fields of settings and
// keeps the others. Later writes that exceed the new limits fail with
// [ErrTooLarge]. Existing items are not affected: they can still be read, deleted
// and given leases.
func SetSettings(settings Settings) Op { return newOp(fsm.OpSettings, nil, settings.Value()) }

// SetSettings changes the cluster-wide settings that are non-zero in settings; see
// [SetSettings]. It blocks and fails as [Node.Apply] does. The error matches
// [ErrInvalid] if a setting is out of range or a mirror sets Voters, and [ErrLevel] while a member runs a
// release without settings.
func (n *Node) SetSettings(ctx context.Context, settings Settings) error {
	_, err := n.write(ctx, SetSettings(settings))
	return err
}

// Settings returns the effective settings in this node's local state, with defaults
// filled in. Watches is 0 if it has not been set; each member then uses its own
// limit. Settings does not block.
func (n *Node) Settings() Settings {
	state := n.applied.State()
	chosen, sessions := state.Chosen(), fsm.MaxSessions
	if state.Level >= 3 {
		sessions = fsm.MaxSessionsAtLevel3
	}
	return Settings{
		KeyBytes:     cmp.Or(chosen.KeyBytes, tree.MaxKeyBytes),
		Depth:        cmp.Or(chosen.Depth, tree.MaxDepth),
		ValueBytes:   cmp.Or(chosen.ValueBytes, tree.MaxValueBytes),
		CommandBytes: cmp.Or(chosen.CommandBytes, fsm.MaxCommandBytes),
		Operations:   cmp.Or(chosen.Operations, fsm.MaxOperations),
		Sessions:     cmp.Or(chosen.Sessions, sessions),
		Watches:      chosen.Watches,
		Voters:       cmp.Or(chosen.Voters, max(3, len(n.part.initialMembers()))),
	}
}
