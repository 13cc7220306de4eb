package cluster

import (
	"cmp"
	"context"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Settings are what administrators choose for the cluster as a whole. Each member has
// them, also one that joins later; a backup has not.
type Settings = fsm.Settings

// SetSettings changes those settings that are not 0, and leaves the others. A write that is
// beyond the new limits is refused with ErrTooLarge from then on, on every instance alike.
// What stands there already stays: it is read and removed as before, and whatever is about
// leases passes.
func SetSettings(settings Settings) Op { return newOp(fsm.OpSettings, nil, settings.Value()) }

// SetSettings makes the operation of the same name. It waits and fails as Apply does: with
// ErrInvalid for a setting that is out of bounds, and with ErrLevel while a member runs a
// release that knows no settings.
func (n *Node) SetSettings(ctx context.Context, settings Settings) error {
	_, err := n.write(ctx, SetSettings(settings))
	return err
}

// Settings returns the settings that hold, as far as this node has heard. Watches is 0
// where nobody has chosen it: each member has a limit of its own then. It never waits.
func (n *Node) Settings() Settings {
	chosen := n.progress.now().Chosen()
	return Settings{
		KeyBytes:     cmp.Or(chosen.KeyBytes, tree.MaxKeyBytes),
		Depth:        cmp.Or(chosen.Depth, tree.MaxDepth),
		ValueBytes:   cmp.Or(chosen.ValueBytes, tree.MaxValueBytes),
		CommandBytes: cmp.Or(chosen.CommandBytes, fsm.MaxCommandBytes),
		Operations:   cmp.Or(chosen.Operations, fsm.MaxOperations),
		Sessions:     cmp.Or(chosen.Sessions, fsm.MaxSessions),
		Watches:      chosen.Watches,
		Voters:       cmp.Or(chosen.Voters, max(3, len(n.identity.Members))),
	}
}
