package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// A diverged member does not know when it diverged, so its snapshots may be wrong
// too. It restarts with an empty log and the leader's snapshot. It may have
// acknowledged entries that only one other member has, so it must be readmitted
// before it votes; see readmission.go.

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
// not diverged, and [ErrInvalid] if the log or the snapshots are symbolic links; dir
// itself may be one. After any other error, Rejoin can be retried.
func Rejoin(dir string) error {
	subdir, former := filepath.Join(dir, divergenceDir), filepath.Join(dir, previousDivergenceDir)
	if _, err := os.Stat(filepath.Join(dir, identityFile)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is not a data directory: it has no %s", ErrNotFound, dir, identityFile)
	}
	if _, err := os.Stat(subdir); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s: this member has not diverged", ErrNotFound, subdir)
	}
	err := checkMovable(dir)
	if err == nil {
		err = markRejoining(dir, subdir)
	}
	if err == nil {
		err = moveContents(dir, subdir, identityFile, divergenceDir, previousDivergenceDir)
	}
	if err == nil {
		err = os.RemoveAll(former)
	}
	if err == nil {
		err = replaceFile(subdir, former)
	}
	if err != nil {
		return fmt.Errorf("rejoin: %w", err)
	}
	return nil
}

// markRejoining saves the member's identity in folder, and marks the identity in dir as having no
// log. It must run before the log is moved.
func markRejoining(dir, subdir string) error {
	path := filepath.Join(dir, identityFile)
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	found, err := parseIdentity(content)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, path, err)
	}
	if found.Rejoins {
		return nil // an earlier call was interrupted
	}
	if err := found.write(filepath.Join(subdir, identityFile)); err != nil {
		return err
	}
	found.Bootstrapped, found.Rejoins = false, true
	return found.write(path)
}

// rejoin has this member readmitted after Rejoin, so that it starts like a newly joined one.
func (n *Node) rejoin(ctx context.Context) error {
	readmitted, err := n.awaitReadmission(ctx, n.formerMembers())
	if err != nil {
		return err
	}
	n.joinResponse = &joinResponse{changeResult: readmitted}
	n.log.Info("rejoined the cluster; fetching the state from the leader", "leader", readmitted.Leader)
	return nil
}

// formerMembers returns the IDs of the other members in Config.Peers and in the log that Rejoin
// moved away, and records their addresses.
func (n *Node) formerMembers() []string {
	known := make(map[string]string)
	for _, peer := range n.cfg.Peers {
		known[peer.ID] = peer.Address
	}
	had, err := Inspect(filepath.Join(n.cfg.Dir, previousDivergenceDir), n.cfg.Storage, nil)
	if err != nil {
		n.log.Warn("cannot read the previous membership; using only the configured peers", "error", err)
	}
	for _, member := range had.Members {
		known[member.ID] = cmp.Or(member.Address, known[member.ID])
	}
	delete(known, n.cfg.ID)
	n.members.learnAddresses(known)
	return slices.Sorted(maps.Keys(known))
}
