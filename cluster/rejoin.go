package cluster

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"

	"example.com/gstate/cluster/internal/datadir"
	"example.com/gstate/cluster/internal/reconfig"
)

// A diverged member does not know when it diverged, so its snapshots may be wrong
// too. It restarts with an empty log and the leader's snapshot. It may have
// acknowledged entries that only one other member has, so it must be readmitted
// before it votes; see package bootstrap.

// Rejoin prepares the data directory of a member that stopped with [ErrDiverged],
// so that it can be opened again. It moves the log, the snapshots and the diverged
// state to the subdirectory "diverged.former", where [Inspect] can read them until
// the next Rejoin. If [Config].Tune supplies the stores, the caller must empty
// them.
//
// The next [Open] blocks until a quorum of the voters responds, not counting this
// member, and the member then receives the leader's state. Open fails with
// [ErrExists] if another node with the same ID is running.
//
// The error matches [ErrNotFound] if dir is not a data directory or the member has
// not diverged, and [ErrInvalid] if the data belongs to another user, or if the log or
// the snapshots are symbolic links; dir itself may be one. After any other error,
// Rejoin can be retried.
func Rejoin(dir string) error { return datadir.SetAsideDiverged(dir) }

// rejoin has this member readmitted after Rejoin, so that it starts like a newly joined one.
func (n *memberPart) rejoin(ctx context.Context) (*reconfig.Result, error) {
	readmitted, err := n.starter.AwaitReadmission(ctx, n.formerMembers())
	if err != nil {
		return nil, err
	}
	n.log.Info("rejoined the cluster; fetching the state from the leader", "leader", readmitted.Leader)
	return &readmitted, nil
}

// formerMembers returns the IDs of the other members in Config.Peers and in the log that Rejoin
// moved away, and records their addresses.
func (n *memberPart) formerMembers() []string {
	known := n.cfg.addresses()
	previous, err := Inspect(filepath.Join(n.cfg.Dir, datadir.PreviousDivergenceDir), n.cfg.Storage, nil)
	if err != nil {
		n.log.Warn("cannot read the previous membership; using only the configured peers", "error", err)
	}
	for _, member := range previous.Members {
		known[member.ID] = cmp.Or(member.Address, known[member.ID])
	}
	delete(known, n.cfg.ID)
	n.members.LearnAddresses(known)
	return slices.Sorted(maps.Keys(known))
}
