// Package component holds what the components of a node have in common.
package component

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/internal/names"
)

// Env is a node's view of its cluster. The components above package leadership embed it.
type Env struct {
	// Self is the node's ID in the Raft configuration. It is empty on a mirror.
	Self    string
	Applied *applied.Publisher
	Members *membership.View
	Leaders *leadership.Tracker
	Peers   *peer.Client
	// Names has the DNS answers of the node's dials. It may be nil.
	Names *names.Cache
	Tasks *lifecycle.Group
	Log   hclog.Logger
	// Steps reports the work that takes long. It may be nil.
	Steps *progress.Tracker
	// Scheduling stretches timeouts while the process is overloaded. It may be nil.
	Scheduling *scheduling.Monitor
	// StartIndex is the index of the state that a member has loaded from its snapshot at the start, or 0.
	StartIndex uint64
	// The timeouts are those of cluster.Config.
	HeartbeatTimeout, ElectionTimeout, LeaderWait time.Duration
}

// CheckLeaderIndex stops the node if a read index, or the index of a new write, precedes StartIndex. Such an index
// would count as applied, and can arrive before the entries that show the conflict.
func (e *Env) CheckLeaderIndex(index uint64) error {
	if index >= e.StartIndex {
		return nil
	}
	e.Tasks.Fail(errs.ErrSnapshotLost)
	return errs.ErrSnapshotLost
}
