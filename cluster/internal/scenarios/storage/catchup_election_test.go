package storage

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// slowTransfer is a cluster in which sender has begun a snapshot that takes a minute to reach receiver.
type slowTransfer struct {
	*testcluster.Virtual
	t                       *testing.T
	sender, receiver, other string
}

// compact makes the sender and the other member take a snapshot, after more writes than the trailing log holds.
func (s slowTransfer) compact() {
	before := s.Nodes[s.sender].Status().SnapshotIndex
	for i := range 40 {
		s.Set(s.sender, i)
	}
	time.Sleep(2 * time.Second)
	for _, id := range []string{s.sender, s.other} {
		if s.Nodes[id].Status().SnapshotIndex <= before {
			s.t.Fatalf("%s took no snapshot", id)
		}
	}
}

// elect transfers the leadership, and waits until the new leader's first request to the receiver has timed out.
func (s slowTransfer) elect(id string) {
	if err := s.Nodes[s.sender].TransferLeadership(s.t.Context(), id); err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(12 * time.Second)
}

func TestSnapshotTransferOutlastsAnElection(t *testing.T) {
	tier.Long(t)
	for name, test := range map[string]struct {
		meanwhile    func(s slowTransfer)
		maxSnapshots int32
	}{
		"election":                     {func(s slowTransfer) { s.elect(s.other) }, 1},
		"compaction, then re-election": {func(s slowTransfer) { s.compact(); s.elect(s.other); s.elect(s.sender) }, 1},
		"election, then compaction":    {func(s slowTransfer) { s.elect(s.other); s.compact() }, 1},
		"re-election, then compaction": {func(s slowTransfer) { s.elect(s.other); s.elect(s.sender); s.compact() }, 1},
		// A follower does not know of the transfer, so it deletes the entries that follow the snapshot.
		"compaction, then election": {func(s slowTransfer) { s.compact(); s.elect(s.other) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			tune := func(cfg *cluster.Config) { cfg.NoHistory, cfg.SnapshotEntries, cfg.TrailingLogs = true, 30, 20 }
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				s := slowTransfer{Virtual: v, t: t}
				s.receiver, s.sender = missSnapshot(t, v)
				s.other = v.Follower()
				received := watchSnapshots(v.Disk(s.receiver), 0)
				limitLinksTo(v, s.receiver, 32<<10)
				node := v.Start(s.receiver)
				time.Sleep(2 * time.Second)
				test.meanwhile(s)
				if received.count.Load() != 1 || node.Tree().Revision() != 0 {
					t.Fatal("the first snapshot is not in transfer")
				}
				for _, peer := range v.Peers {
					v.Net.Latency(peer.ID, s.receiver, nil)
				}
				s.Set(s.sender, -1)
				mustCatchUp(t, node, v.Nodes[s.sender], 20*time.Second)
				if n := received.count.Load(); n > test.maxSnapshots {
					t.Errorf("%d snapshots were sent, want at most %d", n, test.maxSnapshots)
				}
			})
		})
	}
}

func TestNewLeaderKeepsNoLogForAMemberThatCannotUseIt(t *testing.T) {
	for _, fault := range []string{"none", "full disk", "killed", "isolated"} {
		t.Run(fault, func(t *testing.T) {
			fill, full := fillable(func(id string) bool { return id == "c" })
			tune := func(cfg *cluster.Config) {
				fill(cfg)
				cfg.NoHistory, cfg.SnapshotEntries, cfg.TrailingLogs = true, 30, 20
			}
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				v.LeadBy("a")
				v.Settle()
				switch fault {
				case "full disk":
					full.Store(true)
				case "killed":
					v.Kill("c")
				case "isolated":
					v.Net.Isolate("c")
				}
				s := slowTransfer{Virtual: v, t: t, sender: "a", other: "b"}
				time.Sleep(2 * time.Second)
				s.compact()
				s.elect("b")
				s.compact()
				first, _ := v.Disk("b").Logs.FirstIndex()
				if last, _ := v.Disk("b").Logs.LastIndex(); last-first >= 40 {
					t.Errorf("the leader still has the entries %d to %d", first, last)
				}
			})
		})
	}
}
