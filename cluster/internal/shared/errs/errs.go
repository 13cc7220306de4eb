// Package errs declares the sentinel errors that the internal packages return. Package
// cluster exports and documents them under the same names. The package also decides which
// failures to read stored data are corruption.
package errs

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"example.com/gstate/tree"
)

var (
	ErrLevel          = errors.New("not supported by all members yet")
	ErrBusy           = errors.New("busy")
	ErrNoLeader       = errors.New("no leader")
	ErrNotReady       = errors.New("not ready")
	ErrCompacted      = errors.New("not in the history")
	ErrClosed         = errors.New("node is closed")
	ErrOutcomeUnknown = errors.New("outcome unknown: the write may or may not be applied")
	ErrMajority       = errors.New("the change would lose the quorum")
	ErrJoinDenied     = errors.New("join denied")
	ErrRemoved        = errors.New("removed from the cluster")
	ErrInUse          = errors.New("data directory is in use")
	ErrWrongIdentity  = errors.New("identity mismatch")
	ErrPeersMismatch  = errors.New("peer list does not match the existing cluster")
)

// ErrSnapshotLost stops a member whose snapshot has entries that the cluster has lost. Raft cannot undo those.
// Package cluster does not export it.
var ErrSnapshotLost = errors.New("the leader lacks entries of this member's snapshot, which can happen if disks ignore flushes " +
	"or were restored from copies; keep this data directory, which has the lost writes, and restart the member with an empty one")

// IsEnvironment reports whether the operating system refused an operation for a reason that says
// nothing about the stored data: permissions, a read-only or full file system, too many open files,
// a failed memory map and so on. The system errors that do mean lost data are few, so they are the
// ones listed: a missing file, a file of the wrong type, and a failed read of the medium.
func IsEnvironment(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		return errors.Is(err, fs.ErrPermission)
	}
	switch errno {
	case syscall.ENOTDIR, syscall.EISDIR, syscall.EIO, syscall.EBADMSG:
		return false
	}
	return !errors.Is(errno, fs.ErrNotExist)
}

// IsOutOfDescriptors reports whether err says that the process or the system has no free file descriptor.
func IsOutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Corrupt wraps an error from reading stored data in tree.ErrCorrupt, unless it is an environment
// error. An operator who reads of corruption replaces the member, and would discard intact data.
func Corrupt(err error) error {
	if IsEnvironment(err) {
		return err
	}
	return fmt.Errorf("%w: %w", tree.ErrCorrupt, err)
}
