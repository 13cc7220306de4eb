package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// OpenRelease is Open for a node of a release that knows the feature levels up to
// one. One that knows none cannot be asked for it either.
func OpenRelease(ctx context.Context, cfg Config, known fsm.Level) (*Node, error) {
	node, err := openAt(ctx, cfg, known)
	if err == nil && known == 0 {
		node.transport.Handle(kindLevel, nil)
		node.transport.Handle(kindReadInTerm, nil)
	}
	return node, err
}

// AwaitLevel is what a write does that needs a feature level.
func (n *Node) AwaitLevel(ctx context.Context, level fsm.Level) error {
	return n.awaitLevel(ctx, level)
}

// Compared reports whether this node knows that a majority has its present state.
func (n *Node) Compared() bool { return n.progress.now().Compared }

// Alter applies commands to the state of this node alone. The engine must be at rest.
func (n *Node) Alter(commands ...[]byte) {
	state := n.machine.State()
	n.machine.Apply(&raft.Log{Index: state.Index, Term: state.Term, Type: raft.LogCommand, Data: fsm.EncodeEntry(commands)})
}

// ReadByVerifyLeader reads by the recipe that is commonly taken for a
// linearizable read on the engine's leader, and is none: readindex.go says why.
func (n *Node) ReadByVerifyLeader() (*tree.Tree, error) {
	index := n.raft.CommitIndex()
	if err := n.raft.VerifyLeader().Error(); err != nil {
		return nil, err
	}
	state, err := n.progress.awaitIndex(n.life.ctx, min(index, n.raft.AppliedIndex()))
	return state.Tree, err
}

// Watched returns how many queries are watched, how many of them a write can
// concern, and whether a tree is kept for them.
func (n *Node) Watched() (queries, matched int, kept bool) {
	n.hub.mu.Lock()
	defer n.hub.mu.Unlock()
	n.hub.mu.matcher.Concerned(tree.Write{}, func(*topic) { matched++ }) // one that can concern all
	return len(n.hub.mu.topics), matched, n.hub.mu.tree != nil
}

// Result returns what Value was made from.
func (e Event) Result() *tree.Result { return e.result }

// BeginTransfer transfers leadership without a look at whether the other one answers.
func (n *Node) BeginTransfer(to string) {
	n.start(func(ctx context.Context) { _ = n.yield(ctx, to) })
}

// BeginAddMember writes a change of the members without waiting for anything.
func (n *Node) BeginAddMember(id, address string) {
	n.startOnEngine(func() { _ = n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, 0).Error() })
}

// Forward sends a command to another node as if that were this one's leader.
func (n *Node) Forward(ctx context.Context, to string, command []byte) error {
	_, err := n.transport.Call(ctx, to, kindForward, fsm.AppendList(nil, [][]byte{command}))
	return err
}

// ClaimTerm tells another node, by the engine's connection and by a commit notice, that
// this one leads in a term.
func (n *Node) ClaimTerm(ctx context.Context, to string, term uint64) {
	claim := notice{leader: n.cfg.ID, term: term}.request()
	_ = n.raftTransport.NetworkTransport.AppendEntries(raft.ServerID(to), raft.ServerAddress(to), claim, new(raft.AppendEntriesResponse))
	_, _ = n.transport.Call(ctx, to, kindCommitted, encodeNumbers(1, term))
}

// TakeSnapshot takes one now.
func (n *Node) TakeSnapshot() error { return n.raft.Snapshot().Error() }

// LoseTransfer has this node stand for election as after a transfer of leadership, and then
// hear that another has won.
func (n *Node) LoseTransfer(ctx context.Context, winner string) {
	term := n.raft.CurrentTerm() + 1
	n.raftTransport.inject(ctx, timeoutNow())
	n.raftTransport.inject(ctx, notice{leader: winner, term: term}.request())
}

// MeasureDiskBy lets a function say how many bytes are free.
func (c *Config) MeasureDiskBy(free func() uint64) {
	c.freeBytes = func(string) (uint64, bool) { return free(), true }
}

// Route makes one attempt to have a leader propose an encoded command.
func (n *Node) Route(ctx context.Context, leader string, command []byte) (fsm.Answer, error) {
	result, err := n.route(ctx, leader, [][]byte{command})
	if err != nil {
		return fsm.Answer{}, err
	}
	return result.answers[0], nil
}
