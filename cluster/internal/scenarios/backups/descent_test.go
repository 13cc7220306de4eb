package backups

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
)

// replacements is a sequence of clusters, each of which replaces the one before while the store is down.
type replacements struct {
	t       *testing.T
	network *memnet.Network
	backups cluster.BackupConfig
	members []cluster.Config
	nodes   []*cluster.Node
}

func (h *replacements) open(cfg cluster.Config) *cluster.Node {
	cfg.Network, cfg.Backups = h.network.Host(cfg.ID), h.backups
	node := must(cluster.Open(h.t.Context(), cfg))
	h.t.Cleanup(func() { node.Close() })
	h.members, h.nodes = append(h.members, cfg), append(h.nodes, node)
	return node
}

// start bootstraps two members, of which neither alone is a quorum.
func (h *replacements) start() {
	peers := []cluster.Peer{{ID: "a", Address: "a:1"}, {ID: "b", Address: "b:1"}}
	for _, peer := range peers {
		h.open(cluster.Config{ID: peer.ID, Peers: peers, Dir: h.t.TempDir()})
	}
	check(h.t, h.nodes[0].WaitReady(h.t.Context()))
	time.Sleep(2 * time.Second)
}

func (h *replacements) stop() {
	for _, node := range h.nodes {
		node.Close()
	}
	h.members, h.nodes = nil, nil
}

// recover replaces the cluster with one that is recovered from its newest member, and adds a voter.
func (h *replacements) recover(joiner string) {
	other, survivor := h.members[0].ID, h.members[1]
	h.stop()
	survivor.Join, survivor.Peers = nil, []cluster.Peer{{ID: survivor.ID, Address: survivor.ID + ":1"}, {ID: other, Address: other + ":1"}}
	survivor.JoinToken = "a token that only these tests use to join"
	must(cluster.Recover(h.t.Context(), survivor, false))
	survivor.Peers = survivor.Peers[:1]
	first := h.open(survivor)
	second := h.open(cluster.Config{ID: joiner, Advertise: joiner + ":1", Join: []string{survivor.ID + ":1"}, JoinToken: survivor.JoinToken, Dir: h.t.TempDir()})
	check(h.t, second.WaitReady(h.t.Context()))
	check(h.t, first.PromoteMember(h.t.Context(), joiner))
	time.Sleep(2 * time.Second)
}

func TestClusterThatIsReplacedBeforeItsFirstBackupKeepsItsStore(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	// The letters are: a automatic restore after the loss of all disks, r recovery, i import of other data.
	for _, steps := range tier.Pick([]string{"air"}, []string{"ar", "rr", "ai", "air", "rir"}) {
		t.Run(steps, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := newStore(t)
				to := &faultyStore{Dir: store.Dir}
				h := &replacements{t: t, network: memnet.New()}
				h.backups = cluster.BackupConfig{To: &backup.Archive{Store: to}, RestoreFrom: &backup.Archive{Store: store}, Every: time.Second}
				h.start()
				set(t, h.nodes[0], x, "saved")
				time.Sleep(2 * time.Second)
				to.set(unreachable)
				for i, step := range steps {
					switch step {
					case 'a':
						h.stop()
						h.start()
					case 'r':
						h.recover(fmt.Sprint("n", i))
					case 'i':
						must(h.nodes[0].Restore(t.Context(), cluster.Backup{Time: time.Now(), Tree: h.nodes[0].Tree()}, nil))
						time.Sleep(time.Second)
					}
				}
				to.set(healthy)
				time.Sleep(3 * time.Second)
				wantProblem(t, h.nodes[0], "")
				wantRevisions(t, store, h.nodes[0].Tree().Revision(), 1)
			})
		})
	}
}
