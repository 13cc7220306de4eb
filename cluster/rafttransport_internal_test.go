package cluster

import (
	"bytes"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftfsm"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/transport/memnet"
)

// fakePeer is a fake member b that sends scripted RPCs to the real member a.
type fakePeer struct {
	t      *testing.T
	stream raft.StreamLayer
	wire   *raft.NetworkTransport
}

var fakePeerHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}

// slowVotes takes flushTime to store a term or a vote.
type slowVotes struct{ raft.StableStore }

const flushTime = 10 * time.Millisecond

func (s slowVotes) Set(key, value []byte) error {
	time.Sleep(flushTime)
	return s.StableStore.Set(key, value)
}

// withFakePeer runs a test in virtual time with a follower that has entry 1, of term 1.
func withFakePeer(t *testing.T, test func(t *testing.T, a *Node, b fakePeer), tunes ...func(*Engine)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		cfg := inMemory(network, Peer{"a", "a:7000"}, Peer{"b", "b:7000"})
		tunes := append([]func(*Engine){cfg.Tune}, tunes...)
		cfg.SnapshotAge = time.Minute
		cfg.Tune = func(e *Engine) {
			for _, tune := range tunes {
				tune(e)
			}
			e.Stable = slowVotes{e.Stable}
		}
		a, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		synctest.Wait()
		a.member().voting.Admit() // as if b had responded to the log query
		peer, err := transport.Open(t.Context(), transport.Config{
			Network: network.Host("b"), Listen: "b:7000", Cluster: a.member().identity.Initial().ClusterID, ID: "b", Resolve: a.members.Address,
			Known: func(string) bool { return true },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer peer.Close()
		b := fakePeer{t: t, stream: peer.StreamLayer()}
		b.wire = raft.NewNetworkTransport(b.stream, 0, time.Minute, io.Discard)
		defer b.wire.Close()
		test(t, a, b)
	})
}

// send sends entries or a heartbeat, and waits until they are fully processed.
func (b fakePeer) send(message raft.AppendEntriesRequest) {
	b.t.Helper()
	message.RPCHeader = fakePeerHeader
	if err := b.wire.AppendEntries("a", "a", &message, new(raft.AppendEntriesResponse)); err != nil {
		b.t.Fatal(err)
	}
	time.Sleep(4 * flushTime)
}

// elected reports whether the fake peer gets the vote in term, with a log that ends in lastTerm.
func (b fakePeer) elected(term, lastTerm uint64) bool {
	var vote raft.RequestVoteResponse
	err := b.wire.RequestVote("a", "a", &raft.RequestVoteRequest{RPCHeader: fakePeerHeader, Term: term, LastLogTerm: lastTerm, LastLogIndex: 1}, &vote)
	return err == nil && vote.Granted
}

// agree responds positively to every RPC until the test ends.
func (b fakePeer) agree() {
	for {
		select {
		case request := <-b.wire.Consumer():
			switch message := request.Command.(type) {
			case *raft.RequestVoteRequest:
				request.Respond(&raft.RequestVoteResponse{Term: message.Term, Granted: true}, nil)
			case *raft.AppendEntriesRequest:
				request.Respond(&raft.AppendEntriesResponse{Term: message.Term, Success: true}, nil)
			}
		case <-b.t.Context().Done():
			return
		}
	}
}

// TestTermDoesNotGoBackAfterAVote: otherwise the member would keep acknowledging entries from a
// leader whose successor it has elected.
func TestTermDoesNotGoBackAfterAVote(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		vote := make(chan bool)
		go func() { vote <- b.elected(9, 1) }()
		time.Sleep(flushTime / 2)
		b.send(raft.AppendEntriesRequest{Term: 8})
		if granted, term := <-vote, a.member().raft.CurrentTerm(); !granted || term != 9 {
			t.Errorf("voted in term 9: %v, and is in term %d", granted, term)
		}
	})
}

// TestDeposedLeaderWritesNoEntryInTheTermOfItsSuccessor: the old leader would mistake such an entry
// for its successor's entry at the same index, and apply it.
func TestDeposedLeaderWritesNoEntryInTheTermOfItsSuccessor(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		go b.agree()
		a.member().raftTransport.Campaign(t.Context())
		time.Sleep(5 * flushTime)
		if a.member().raft.State() != raft.Leader {
			t.Fatal("it was not elected")
		}
		b.send(raft.AppendEntriesRequest{Term: 9})
		refusal := a.member().raft.Apply(protocol.EncodeEntry([][]byte{protocol.EncodeTick(1)}), 0).Error()
		if index, term, err := a.member().stores.LastEntry(); term == 9 || err != nil || refusal != raft.ErrNotLeader {
			t.Errorf("entry %d is of term %d (%v), and the write ended with %v", index, term, err, refusal)
		}
	})
}

// TestDeposedLeaderSendsNothingThatItMayHaveFromItsSuccessor covers both entries and the commit
// index.
func TestDeposedLeaderSendsNothingThatItMayHaveFromItsSuccessor(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		go b.agree()
		b.send(raft.AppendEntriesRequest{Term: 9})
		for term, want := range map[uint64]bool{8: false, 9: true} {
			var answer raft.AppendEntriesResponse
			if err := a.member().raftTransport.AppendEntries("b", "b", &raft.AppendEntriesRequest{Term: term}, &answer); answer.Success != want {
				t.Errorf("in term 9 a message of term %d has arrived: %v, error %v", term, answer.Success, err)
			}
		}
		err := a.member().raftTransport.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{Term: 8}, new(raft.InstallSnapshotResponse), new(bytes.Buffer))
		if err != raft.ErrLeadershipLost {
			t.Errorf("in term 9 a snapshot of term 8 was sent, error %v", err)
		}
	})
}

func TestTornVoteElectsNoCandidateWithAnOlderLog(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		if !b.elected(2, 1) {
			t.Fatal("no vote for an equal log")
		}
		b.send(raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: 3, Type: raft.LogNoop}}})
		if err := a.member().stores.Stable().SetUint64(storage.KeyVoteTerm, 9); err != nil { // the first half of a vote for another candidate
			t.Fatal(err)
		}
		if older, newer := b.elected(9, 1), b.elected(9, 4); older || !newer {
			t.Errorf("a vote for an older log: %v, for a newer one: %v", older, newer)
		}
	})
}

// The heartbeat arrives while the member stores term 3. Only one of that term shows that the election is decided.
func TestVoteIsNotStoredOnceItsTermHasALeader(t *testing.T) {
	for _, p := range []struct{ heartbeat, voted uint64 }{{2, 3}, {3, 0}} {
		withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
			granted := make(chan bool)
			go func() { granted <- b.elected(3, 1) }()
			time.Sleep(flushTime / 2)
			b.send(raft.AppendEntriesRequest{Term: p.heartbeat})
			got, stable := <-granted, a.member().stores.Stable()
			term, _ := stable.GetUint64(storage.KeyTerm)
			voted, _ := stable.GetUint64(storage.KeyVoteTerm)
			if got != (p.voted > 0) || term != 3 || voted != p.voted {
				t.Errorf("%+v: granted %v, stored term %d and a vote in term %d", p, got, term, voted)
			}
			if !b.elected(4, 1) {
				t.Errorf("%+v: no vote in the next term", p)
			}
		})
	}
}

func TestLateSnapshotTakesNoChangeOfTheMembersBack(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		tick := &raft.Log{Index: 2, Term: 9, Data: protocol.EncodeEntry([][]byte{protocol.EncodeTick(1)})}
		b.send(raft.AppendEntriesRequest{Term: 9, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{tick}, LeaderCommitIndex: 2})
		taken := a.member().raft.Snapshot()
		if err := taken.Error(); err != nil {
			t.Fatal(err)
		}
		meta, state, err := taken.Open()
		if err != nil {
			t.Fatal(err)
		}
		defer state.Close()
		three := &raft.Log{Index: 3, Term: 9, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(storage.BootstrapConfiguration([]string{"a", "b", "c"}))}
		b.send(raft.AppendEntriesRequest{Term: 9, PrevLogEntry: 2, PrevLogTerm: 9, Entries: []*raft.Log{three}})
		var answer raft.InstallSnapshotResponse
		err = b.wire.InstallSnapshot("a", "a", &raft.InstallSnapshotRequest{
			RPCHeader: fakePeerHeader, SnapshotVersion: meta.Version, Term: 9, LastLogIndex: 2, LastLogTerm: 9, Size: meta.Size,
			Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
		}, &answer, state)
		if voters := a.members.Voters(); err != nil || !answer.Success || len(voters) != 3 {
			t.Errorf("the voters are %v; success %v, error %v", voters, answer.Success, err)
		}
	})
}

// halfSnapshot starts sending a snapshot, and then stalls until the test ends.
func (b fakePeer) halfSnapshot() {
	state, sending := io.Pipe()
	b.t.Cleanup(func() { sending.Close() })
	go b.wire.InstallSnapshot("a", "a", &raft.InstallSnapshotRequest{
		RPCHeader: fakePeerHeader, SnapshotVersion: 1, Term: 8, LastLogIndex: 7, LastLogTerm: 8, Size: 1 << 20,
		Configuration: raft.EncodeConfiguration(storage.BootstrapConfiguration([]string{"a", "b"})),
	}, new(raft.InstallSnapshotResponse), state)
	go sending.Write(make([]byte, 1<<19))
	time.Sleep(4 * flushTime)
}

func TestMemberVotesDuringAStalledSnapshotTransfer(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		b.halfSnapshot()
		if a.member().raft.CurrentTerm() != 8 || !b.elected(9, 8) {
			t.Errorf("no vote within a minute, in term %d", a.member().raft.CurrentTerm())
		}
	})
}

// heldSnapshots counts the snapshots that are created, and blocks them until let is closed.
type heldSnapshots struct {
	raft.SnapshotStore
	begun atomic.Int32
	let   chan struct{}
}

func (s *heldSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.begun.Add(1)
	<-s.let
	return s.SnapshotStore.Create(v, index, term, c, at, t)
}

func TestOwnSnapshotDoesNotEndAfterANewerOneOfTheLeader(t *testing.T) {
	store := &heldSnapshots{SnapshotStore: raft.NewInmemSnapshotStore()}
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		tick := &raft.Log{Index: 2, Term: 8, Data: protocol.EncodeEntry([][]byte{protocol.EncodeTick(1)})}
		b.send(raft.AppendEntriesRequest{Term: 8, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{tick}, LeaderCommitIndex: 2})
		time.Sleep(a.cfg.SnapshotAge + raftfsm.SnapshotCheck)
		b.halfSnapshot()
		atOnce := store.begun.Load()
		if b.send(raft.AppendEntriesRequest{Term: 8}); a.member().raft.State() != raft.Follower {
			t.Error("it hears no heartbeat meanwhile")
		}
		close(store.let)
		synctest.Wait()
		b.halfSnapshot()
		if all := store.begun.Load(); atOnce != 1 || all != 2 {
			t.Errorf("%d snapshots at once, and %d in all", atOnce, all)
		}
	}, func(e *Engine) { e.Snapshots, store.let = store, make(chan struct{}) })
}

func TestCandidateAfterTimeoutNowYieldsToItsLeader(t *testing.T) {
	withFakePeer(t, func(t *testing.T, a *Node, b fakePeer) {
		time.Sleep(3 * a.cfg.HeartbeatTimeout)
		before := a.member().raft.State()
		a.member().raftTransport.Campaign(t.Context())
		b.send(raft.AppendEntriesRequest{Term: 1})
		if after := a.member().raft.State(); before != raft.Candidate || after != raft.Follower {
			t.Errorf("%v, and then %v", before, after)
		}
	})
}
