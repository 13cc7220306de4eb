// Package testhook gives tests in other packages access to unexported parts of package cluster,
// without adding to its API. Package cluster sets the variables once, during initialization. Its
// types appear here as any, because it imports this package.
package testhook

import (
	"context"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/raft/raftnet"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

var (
	// OpenRelease is cluster.Open for a node that supports feature levels up to known.
	OpenRelease func(ctx context.Context, config any, known protocol.Level) (node any, err error)
	// MeasureDiskBy replaces the measurement of free disk space in a *cluster.Config.
	MeasureDiskBy func(config any, free func() uint64)
	// StallBy makes the node of a *cluster.Config measure the duration of stall as its scheduling delay.
	StallBy func(config any, stall func())
	// ComponentsOf returns the components of a *cluster.Node.
	ComponentsOf func(node any) Components
	// EventResult returns the query result from which the value of a cluster.Event was built.
	EventResult func(event any) *tree.Result
)

// Components holds the components of a node that tests inspect or drive.
type Components struct {
	component.Env
	Account *account.Account
	Levels  *leadertask.Raiser
	Router  *outbox.Forwarder
	Reads   *readindex.Reader
	Watches *watch.Registry
	History *history.Reader

	// The remaining fields are nil for a mirror.
	Raft          *raft.Raft
	RaftTransport *raftnet.Transport
	Transport     *transport.Transport
	Machine       *fsm.Machine
	Reconfig      *reconfig.Manager
}
