package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// OpenRelease is like Open, but simulates a release that supports feature levels up to known.
var OpenRelease = openAt

// member returns the part of a node that is a member.
func (n *Node) member() *memberPart { return n.part.(*memberPart) }

// AwaitLevel waits for a feature level, as a write that needs it does.
func (n *Node) AwaitLevel(ctx context.Context, level fsm.Level) error {
	return n.levels.Await(ctx, level)
}

// Compared reports whether a checkpoint has confirmed that a quorum shares this node's state.
func (n *Node) Compared() bool { return n.applied.State().Compared }

// Alter applies commands to this node's state only. Raft must be idle.
func (n *Node) Alter(commands ...[]byte) {
	state := n.member().applier.Machine.State()
	n.member().applier.Machine.Apply(&raft.Log{Index: state.Index, Term: state.Term, Type: raft.LogCommand, Data: fsm.EncodeEntry(commands)})
}

// ReadByVerifyLeader reads with Raft's VerifyLeader, a common recipe that is not actually
// linearizable; see readindex.go.
func (n *Node) ReadByVerifyLeader() (*tree.Tree, error) {
	index := n.member().raft.CommitIndex()
	if err := n.member().raft.VerifyLeader().Error(); err != nil {
		return nil, err
	}
	err := n.applied.AwaitIndex(n.tasks.Context(), min(index, n.member().raft.AppliedIndex()))
	return n.Tree(), err
}

// ConfirmLeadership returns a read index without waiting for the node's current round of reads.
func (n *Node) ConfirmLeadership(ctx context.Context) (uint64, error) {
	return n.member().reads.ConfirmLeadership(ctx)
}

// Watched returns the number of watched queries, how many of them are in the matcher, and whether
// the hub retains a tree.
func (n *Node) Watched() (queries, matched int, kept bool) {
	_, queries = n.watches.Counts()
	matched, kept = n.watches.Retained()
	return queries, matched, kept
}

// Result returns the query result from which Value was built.
func (e Event) Result() *tree.Result { return e.result }

// BeginTransfer starts a leadership transfer without checking that the target is reachable.
func (n *Node) BeginTransfer(to string) {
	n.tasks.Go(func(ctx context.Context) { _ = n.member().reconfig.Yield(ctx, to) })
}

// BeginAddMember proposes a configuration change and does not wait for it.
func (n *Node) BeginAddMember(id, address string) {
	n.tasks.GoOnRaft(func(context.Context) {
		_ = n.member().raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, 0).Error()
	})
}

// Forward forwards a command to another node, whether or not that node is the leader.
func (n *Node) Forward(ctx context.Context, to string, command []byte) error {
	_, err := n.member().transport.Call(ctx, to, peer.KindForward, fsm.AppendList(nil, [][]byte{command}))
	return err
}

// ClaimTerm claims leadership in term to another node, with both an AppendEntries RPC and a commit
// notification.
func (n *Node) ClaimTerm(ctx context.Context, to string, term uint64) {
	claim := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.cfg.ID), Addr: []byte(n.cfg.ID)}, Term: term, PrevLogTerm: term}
	_ = n.member().raftTransport.NetworkTransport.AppendEntries(raft.ServerID(to), raft.ServerAddress(to), claim, new(raft.AppendEntriesResponse))
	_, _ = n.member().transport.Call(ctx, to, peer.KindCommitted, peer.EncodeNumbers(1, term))
}

// TakeSnapshot takes a snapshot immediately.
func (n *Node) TakeSnapshot() error { return n.member().raft.Snapshot().Error() }

// LoseTransfer makes this node campaign as after a leadership transfer, and then lose to winner.
func (n *Node) LoseTransfer(ctx context.Context, winner string) {
	term := n.member().raft.CurrentTerm() + 1
	n.member().raftTransport.Campaign(ctx)
	n.member().raftTransport.InjectCommit(ctx, winner, 0, term)
}

// MeasureDiskBy replaces the measurement of free disk space.
func (c *Config) MeasureDiskBy(free func() uint64) {
	c.freeBytes = func(string) (uint64, bool) { return free(), true }
}

// Route makes one attempt to propose an encoded command through leader.
func (n *Node) Route(ctx context.Context, leader string, command []byte) (fsm.Answer, error) {
	result, err := n.router.Route(ctx, leader, [][]byte{command})
	if err != nil {
		return fsm.Answer{}, err
	}
	return result.Answers[0], nil
}

// AccountStats returns the state of the node's memory account.
func (n *Node) AccountStats() account.Stats { return n.account.Stats() }

// OccupyAccount leaves only the given bytes of the memory account free, until free is called.
func (n *Node) OccupyAccount(left int64) (free func()) {
	job, stats := n.account.Begin(), n.account.Stats()
	job.Record(account.Snapshots, max(stats.Capacity-stats.Used.Total()-left, 0))
	return job.End
}

// HistoryReserved returns what the readers of the history hold of the memory account.
func (n *Node) HistoryReserved() int64 { return n.account.Stats().Used[account.History] }

// Preparation returns the work that the node does for an announced restore, or nil.
func (n *Node) Preparation() *fsm.Preparation { return n.applied.State().Preparation }
