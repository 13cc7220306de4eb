package cluster

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/transport/memnet"
)

// A member crashed after it had stored the leader's snapshot, and before it had caught up. Its
// next start deletes the log that precedes the snapshot, and joins again.
func TestJoinRecordsAdmissionAfterAStaleLogIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		network := memnet.New()
		first := inMemory(network, Peer{"a", "a:7000"})
		must(Init(first))
		a, err := Open(t.Context(), first)
		must(err)
		defer a.Close()
		_, err = a.Set(t.Context(), []string{"key"}, 1)
		must(err)
		taken := a.member().raft.Snapshot()
		must(taken.Error())
		meta, content, err := taken.Open()
		must(err)
		defer content.Close()

		logs, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		must(logs.StoreLog(logfile.ChecksummedEntry(&raft.Log{Index: 2, Term: 1, Type: raft.LogNoop})))
		_, encoder := raft.NewInmemTransport("")
		sink, err := snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, encoder)
		must(err)
		_, err = io.Copy(sink, content)
		must(err)
		must(sink.Close())

		b, err := Open(t.Context(), Config{
			ID: "b", Join: []string{"a:7000"}, Advertise: "b:7000", JoinToken: "t", Network: network.Host("b"),
			Tune: func(e *Engine) { e.Logs, e.Stable, e.Snapshots = logs, logs, snapshots },
		})
		must(err)
		defer b.Close()
		must(b.WaitReady(t.Context()))
		if b.member().voting.CheckVote(meta.Term, meta.Index) == nil {
			t.Error("b may vote for a log that lacks the entry which admitted it")
		}
	})
}

// member returns the part of a node that is a member.
func (n *Node) member() *memberPart { return n.part.(*memberPart) }
