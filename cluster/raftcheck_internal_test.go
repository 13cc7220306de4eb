package cluster

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport/memnet"
)

// tap is a Raft stream layer that records what is sent and never responds.
type tap struct {
	raft.StreamLayer
	net.Conn
	sent bytes.Buffer
}

func (t *tap) Accept() (net.Conn, error)                                { return nil, net.ErrClosed }
func (t *tap) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return t, nil }
func (t *tap) Write(data []byte) (int, error)                           { return t.sent.Write(data) }
func (t *tap) Read([]byte) (int, error)                                 { return 0, io.EOF }
func (t *tap) Close() error                                             { return nil }

// raftMessages returns encoded Raft RPCs of each kind, including some that would make Raft panic.
func raftMessages() (messages [][]byte) {
	wire := new(tap)
	sender := raft.NewNetworkTransport(wire, 1, 0, io.Discard)
	defer sender.Close()
	keep := func(error) { messages = append(messages, bytes.Clone(wire.sent.Next(wire.sent.Len()))) }
	members := raft.EncodeConfiguration(storage.BootstrapConfiguration([]string{"a", "b"}))
	for _, entry := range []*raft.Log{
		{Index: 2, Term: 9, Data: protocol.EncodeEntry([][]byte{protocol.EncodeTick(1)})},
		{Index: 2, Term: 9, Type: raft.LogConfiguration, Data: members},
		{Index: 2, Term: 9, Type: raft.LogConfiguration, Data: members[:5]},
		{Index: 2, Term: 9, Type: 77},
		{Index: 7, Term: 9, Type: raft.LogNoop},
		nil,
	} {
		message := &raft.AppendEntriesRequest{RPCHeader: fakePeerHeader, Term: 9, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{entry}, LeaderCommitIndex: 7}
		keep(sender.AppendEntries("a", "a", message, new(raft.AppendEntriesResponse)))
	}
	for _, configuration := range [][]byte{members, members[:5]} {
		message := &raft.InstallSnapshotRequest{RPCHeader: fakePeerHeader, SnapshotVersion: 1, Term: 9, LastLogIndex: 7, LastLogTerm: 9, Configuration: configuration, Size: 5}
		keep(sender.InstallSnapshot("a", "a", message, new(raft.InstallSnapshotResponse), bytes.NewBufferString("state")))
	}
	keep(sender.RequestVote("a", "a", &raft.RequestVoteRequest{RPCHeader: fakePeerHeader, Term: 9, LastLogTerm: 8}, new(raft.RequestVoteResponse)))
	keep(sender.RequestPreVote("a", "a", &raft.RequestPreVoteRequest{RPCHeader: fakePeerHeader, Term: 9}, new(raft.RequestPreVoteResponse)))
	keep(sender.TimeoutNow("a", "a", &raft.TimeoutNowRequest{RPCHeader: fakePeerHeader}, new(raft.TimeoutNowResponse)))
	return messages
}

// FuzzEngineStream sends arbitrary bytes on a Raft connection to a follower. The process must not
// crash, and the node must still close.
func FuzzEngineStream(f *testing.F) {
	for _, message := range raftMessages() {
		f.Add(message)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		withFakePeer(t, func(t *testing.T, _ *Node, b fakePeer) {
			conn, err := b.stream.Dial("a", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			go conn.Write(data)
			time.Sleep(10 * flushTime)
		})
	})
}

// inMemory configures the member a without a disk.
func inMemory(network *memnet.Network, peers ...Peer) Config {
	logs := raft.NewInmemStore()
	return Config{ID: "a", Peers: peers, JoinToken: "t", Network: network.Host("a"), Tune: func(e *Engine) {
		e.Logs, e.Stable, e.Snapshots = logs, logs, raft.NewInmemSnapshotStore()
	}}
}
