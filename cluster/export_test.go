package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// OpenRelease is like Open, but simulates a release that supports feature levels up to known. At
// level 0 the node also lacks the level RPC.
func OpenRelease(ctx context.Context, cfg Config, known fsm.Level) (*Node, error) {
	node, err := openAt(ctx, cfg, known)
	if err == nil && known == 0 {
		node.transport.Handle(kindLevel, nil)
		node.transport.Handle(kindReadInTerm, nil)
	}
	return node, err
}

// AwaitLevel waits for a feature level, as a write that needs it does.
func (n *Node) AwaitLevel(ctx context.Context, level fsm.Level) error {
	return n.awaitLevel(ctx, level)
}

// Compared reports whether a checkpoint has confirmed that a quorum shares this node's state.
func (n *Node) Compared() bool { return n.applied.State().Compared }

// Alter applies commands to this node's state only. Raft must be idle.
func (n *Node) Alter(commands ...[]byte) {
	state := n.machine.State()
	n.machine.Apply(&raft.Log{Index: state.Index, Term: state.Term, Type: raft.LogCommand, Data: fsm.EncodeEntry(commands)})
}

// ReadByVerifyLeader reads with Raft's VerifyLeader, a common recipe that is not actually
// linearizable; see readindex.go.
func (n *Node) ReadByVerifyLeader() (*tree.Tree, error) {
	index := n.raft.CommitIndex()
	if err := n.raft.VerifyLeader().Error(); err != nil {
		return nil, err
	}
	state, err := n.applied.AwaitIndex(n.tasks.Context(), min(index, n.raft.AppliedIndex()))
	return state.Tree, err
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
	n.tasks.Go(func(ctx context.Context) { _ = n.yield(ctx, to) })
}

// BeginAddMember proposes a configuration change and does not wait for it.
func (n *Node) BeginAddMember(id, address string) {
	n.tasks.GoOnRaft(func(context.Context) {
		_ = n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, 0).Error()
	})
}

// Forward forwards a command to another node, whether or not that node is the leader.
func (n *Node) Forward(ctx context.Context, to string, command []byte) error {
	_, err := n.transport.Call(ctx, to, kindForward, fsm.AppendList(nil, [][]byte{command}))
	return err
}

// ClaimTerm claims leadership in term to another node, with both an AppendEntries RPC and a commit
// notification.
func (n *Node) ClaimTerm(ctx context.Context, to string, term uint64) {
	claim := commitNotice{leader: n.cfg.ID, term: term}.request()
	_ = n.raftTransport.NetworkTransport.AppendEntries(raft.ServerID(to), raft.ServerAddress(to), claim, new(raft.AppendEntriesResponse))
	_, _ = n.transport.Call(ctx, to, kindCommitted, encodeNumbers(1, term))
}

// TakeSnapshot takes a snapshot immediately.
func (n *Node) TakeSnapshot() error { return n.raft.Snapshot().Error() }

// LoseTransfer makes this node campaign as after a leadership transfer, and then lose to winner.
func (n *Node) LoseTransfer(ctx context.Context, winner string) {
	term := n.raft.CurrentTerm() + 1
	n.raftTransport.inject(ctx, timeoutNow())
	n.raftTransport.inject(ctx, commitNotice{leader: winner, term: term}.request())
}

// MeasureDiskBy replaces the measurement of free disk space.
func (c *Config) MeasureDiskBy(free func() uint64) {
	c.freeBytes = func(string) (uint64, bool) { return free(), true }
}

// Route makes one attempt to propose an encoded command through leader.
func (n *Node) Route(ctx context.Context, leader string, command []byte) (fsm.Answer, error) {
	result, err := n.route(ctx, leader, [][]byte{command})
	if err != nil {
		return fsm.Answer{}, err
	}
	return result.answers[0], nil
}
