// Package peertest surrounds a component under test with scripted peers and a fake Raft. It must
// be used inside a synctest bubble.
package peertest

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
)

// The timeouts of a Node.
const ElectionTimeout, LeaderWait = time.Second, 10 * time.Second

// Script maps the kinds of RPC to their handlers, which are given the called member's ID instead
// of the caller's. Any other RPC fails as if the member's process were dead.
type Script map[transport.Kind]transport.Handler

func (s Script) Call(ctx context.Context, id string, kind transport.Kind, body []byte) ([]byte, error) {
	if serve := s[kind]; serve != nil {
		return serve(ctx, id, body)
	}
	return nil, syscall.ECONNREFUSED
}

// Node holds the lower components of a member, and is their Raft.
type Node struct {
	component.Env
	Script Script
	// Term is Raft's current term. NewerTerms is the tracker's input of that name.
	Term       atomic.Uint64
	NewerTerms chan uint64
	// BeforeBarrier runs before a barrier completes, and returns the barrier's error.
	BeforeBarrier func() error

	machine *fsm.Machine
	leader  atomic.Value
	elected chan bool
}

// New returns the member self of a bootstrapped cluster without a leader. It stops when the test ends.
func New(t testing.TB, self string, voters ...string) *Node {
	n := &Node{Script: Script{}, NewerTerms: make(chan uint64), elected: make(chan bool)}
	n.Env = component.Env{Self: self, Log: hclog.NewNullLogger(), HeartbeatTimeout: ElectionTimeout, ElectionTimeout: ElectionTimeout, LeaderWait: LeaderWait}
	n.BeforeBarrier = func() error { return nil }
	n.leader.Store("")
	n.Tasks = lifecycle.NewGroup(n.Log, func() error { n.Tasks.WaitOnRaft(); n.Tasks.Wait(); return nil })
	t.Cleanup(func() { n.Tasks.Stop() })
	n.machine = fsm.New(func(state fsm.State) { n.Applied.Publish(state) })
	n.Applied = applied.NewPublisher(n.machine.State(), 0)
	n.Members = membership.NewView(nil, new(raftstate.Ref))
	n.Members.SetCommitted(storage.BootstrapIndex, storage.BootstrapConfiguration(voters))
	n.Peers = &peer.Client{Caller: n.Script, Self: self, Timeout: ElectionTimeout, Tasks: n.Tasks}
	n.Leaders = leadership.NewTracker(leadership.Options{
		Self: self, Raft: fakeRaft{n}, Elected: n.elected, NewerTerms: n.NewerTerms, Members: n.Members, Tasks: n.Tasks, Log: n.Log,
		LastContact: func(string) time.Time { return time.Time{} }, ElectionTimeout: ElectionTimeout, LeaderWait: LeaderWait,
	})
	n.Tasks.Go(n.Leaders.Run)
	return n
}

// Elect starts a new term with the given leader, or with none, and waits until the bubble is idle.
func (n *Node) Elect(leader string) {
	n.Term.Add(1)
	n.leader.Store(leader)
	n.elected <- leader == n.Peers.Self
	synctest.Wait()
}

// CurrentTerm returns n.Term.
func (n *Node) CurrentTerm() uint64 { return n.Term.Load() }

// Propose applies the commands as the next entry. Calls must not overlap.
func (n *Node) Propose(_ context.Context, commands [][]byte) (propose.Result, error) {
	entry := &raft.Log{Index: n.Applied.State().Index + 1, Term: n.Term.Load(), Data: protocol.EncodeEntry(commands)}
	result := n.machine.Apply(entry).(fsm.Applied)
	return propose.Result{Index: result.Index, Term: result.Term, Answers: result.Answers}, result.Err
}

// Write raises the feature level, applies valid operations in a new session, and returns the session.
func (n *Node) Write(operations ...protocol.Operation) (session uint64) {
	opened, _ := n.Propose(n.Tasks.Context(), [][]byte{protocol.EncodeRaise(protocol.KnownLevel), protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)})
	header := protocol.Header{Session: opened.Answers[1].Detail, Sequence: 1, Floor: 1}
	body, _ := protocol.EncodeBody(protocol.Transaction{Operations: operations})
	n.Propose(n.Tasks.Context(), [][]byte{protocol.AppendCommand(nil, protocol.KindApply, header, body)})
	return header.Session
}

// fakeRaft implements leadership.Raft, and is the future of every barrier, at index 2.
type fakeRaft struct{ *Node }

func (fakeRaft) RegisterObserver(*raft.Observer)     {}
func (fakeRaft) DeregisterObserver(*raft.Observer)   {}
func (r fakeRaft) Barrier(time.Duration) raft.Future { return r }
func (fakeRaft) Index() uint64                       { return 2 }
func (r fakeRaft) Error() error                      { return r.BeforeBarrier() }

func (r fakeRaft) LeaderWithID() (raft.ServerAddress, raft.ServerID) {
	return "", raft.ServerID(r.leader.Load().(string))
}

func (r fakeRaft) State() raft.RaftState {
	if r.leader.Load() == r.Peers.Self {
		return raft.Leader
	}
	return raft.Follower
}
