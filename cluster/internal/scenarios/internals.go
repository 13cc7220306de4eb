package scenarios

import (
	"context"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Internals inspects and drives the components of a node, for situations that the API cannot produce.
type Internals struct{ parts testhook.Components }

// Inside returns the internals of a node.
func Inside(node *cluster.Node) Internals { return Internals{testhook.ComponentsOf(node)} }

// AwaitLevel waits for a feature level, as a write that needs it does.
func (n Internals) AwaitLevel(ctx context.Context, level protocol.Level) error {
	return n.parts.Levels.Await(ctx, level)
}

// Compared reports whether a checkpoint has confirmed that a quorum shares this node's state.
func (n Internals) Compared() bool { return n.parts.Applied.State().Compared }

// Alter applies commands to this node's state only. Raft must be idle.
func (n Internals) Alter(commands ...[]byte) {
	state := n.parts.Machine.State()
	n.parts.Machine.Apply(&raft.Log{Index: state.Index, Term: state.Term, Type: raft.LogCommand, Data: protocol.EncodeEntry(commands)})
}

// ReadByVerifyLeader reads with Raft's VerifyLeader, a common recipe that is not actually
// linearizable; see package readindex.
func (n Internals) ReadByVerifyLeader() (*tree.Tree, error) {
	index := n.parts.Raft.CommitIndex()
	if err := n.parts.Raft.VerifyLeader().Error(); err != nil {
		return nil, err
	}
	err := n.parts.Applied.AwaitIndex(n.parts.Tasks.Context(), min(index, n.parts.Raft.AppliedIndex()))
	return n.parts.Applied.State().Tree, err
}

// ConfirmLeadership returns a read index without waiting for the node's current round of reads.
func (n Internals) ConfirmLeadership(ctx context.Context) (uint64, error) {
	return n.parts.Reads.ConfirmLeadership(ctx)
}

// IndexesAt returns the number of the node's indexes that may serve a search of the item at path.
func (n Internals) IndexesAt(path tree.Path) int {
	_, indexes := n.parts.Watches.IndexedAt(path)
	return len(indexes)
}

// Watched returns the number of watched queries, how many of them are in the matcher, and whether
// the hub retains a tree.
func (n Internals) Watched() (queries, matched int, kept bool) {
	_, queries = n.parts.Watches.Counts()
	matched, kept = n.parts.Watches.Retained()
	return queries, matched, kept
}

// BeginTransfer starts a leadership transfer without checking that the target is reachable.
func (n Internals) BeginTransfer(to string) {
	n.parts.Tasks.Go(func(ctx context.Context) { _ = n.parts.Reconfig.Yield(ctx, to) })
}

// BeginAddMember proposes a configuration change and does not wait for it.
func (n Internals) BeginAddMember(id, address string) {
	n.parts.Tasks.GoOnRaft(func(context.Context) {
		_ = n.parts.Raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, 0).Error()
	})
}

// Forward forwards a command to another node, whether or not that node is the leader.
func (n Internals) Forward(ctx context.Context, to string, command []byte) error {
	_, err := n.parts.Transport.Call(ctx, to, peer.KindForward, protocol.AppendList(nil, [][]byte{command}))
	return err
}

// ClaimTerm claims leadership in term to another node, with both an AppendEntries RPC and a commit
// notification.
func (n Internals) ClaimTerm(ctx context.Context, to string, term uint64) {
	claim := &raft.AppendEntriesRequest{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.parts.Self), Addr: []byte(n.parts.Self), Term: term, PrevLogTerm: term}
	_ = n.parts.RaftTransport.NetworkTransport.AppendEntries(raft.ServerID(to), raft.ServerAddress(to), claim, new(raft.AppendEntriesResponse))
	_, _ = n.parts.Transport.Call(ctx, to, peer.KindCommitted, peer.EncodeNumbers(1, term))
}

// TakeSnapshot takes a snapshot immediately.
func (n Internals) TakeSnapshot() error { return n.parts.Raft.Snapshot().Error() }

// LoseTransfer makes this node campaign as after a leadership transfer, and then lose to winner.
func (n Internals) LoseTransfer(ctx context.Context, winner string) {
	term := n.parts.Raft.CurrentTerm() + 1
	n.parts.RaftTransport.Campaign(ctx)
	n.parts.RaftTransport.InjectCommit(ctx, winner, 0, term)
}

// Route makes one attempt to propose an encoded command through leader.
func (n Internals) Route(ctx context.Context, leader string, command []byte) (protocol.Answer, error) {
	result, err := n.parts.Router.Route(ctx, leader, [][]byte{command})
	if err != nil {
		return protocol.Answer{}, err
	}
	return result.Answers[0], nil
}

// Propose commits an encoded command on the leader at any feature level, and without admission.
func (n Internals) Propose(ctx context.Context, command []byte) (protocol.Answer, error) {
	result, err := n.parts.Levels.Propose(ctx, [][]byte{command})
	if err != nil {
		return protocol.Answer{}, err
	}
	return result.Answers[0], nil
}

// AccountStats returns the state of the node's memory account.
func (n Internals) AccountStats() account.Stats { return n.parts.Account.Stats() }

// OccupyAccount leaves only the given bytes of the memory account free, until free is called.
func (n Internals) OccupyAccount(left int64) (free func()) {
	job, stats := n.parts.Account.Begin(), n.parts.Account.Stats()
	job.Record(account.Snapshots, max(stats.Capacity-stats.Used.Total()-left, 0))
	return job.End
}

// HistoryReserved returns what the readers of the history hold of the memory account.
func (n Internals) HistoryReserved() int64 {
	return n.parts.Account.Stats().Used[account.History] - n.parts.History.Store.FilterMemory()
}

// ReleasedRevision returns the revision up to which the changes have left memory.
func (n Internals) ReleasedRevision() uint64 { return n.parts.Applied.Window().Released }

// Preparation returns the work that the node does for an announced restore, or nil.
func (n Internals) Preparation() *fsm.Preparation { return n.parts.Applied.State().Preparation }
