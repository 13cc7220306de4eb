package storage

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// networkVolume is a log store on which looking up a path hangs whenever appending does.
type networkVolume struct {
	*raft.InmemStore
	hung atomic.Pointer[chan struct{}]
}

func (v *networkVolume) wait() {
	if responds := v.hung.Load(); responds != nil {
		<-*responds
	}
}

func (v *networkVolume) Close() error { return nil }

func (v *networkVolume) CheckFiles() error {
	v.wait()
	return nil
}

func (v *networkVolume) StoreLogs(entries []*raft.Log) error {
	v.wait()
	return v.InmemStore.StoreLogs(entries)
}

func TestMemberStopsWhenLookupsHangWithItsDisk(t *testing.T) {
	tier.Long(t)
	for role, pick := range map[string]func(*testcluster.Virtual) string{
		"leader": (*testcluster.Virtual).Leader, "follower": (*testcluster.Virtual).Follower,
	} {
		t.Run(role, func(t *testing.T) {
			onDisk, _ := scenarios.OnDisk(t)
			volumes := map[string]*networkVolume{}
			testcluster.Run(t, 3, func(cfg *cluster.Config) {
				onDisk(cfg)
				volume := &networkVolume{InmemStore: raft.NewInmemStore()}
				volumes[cfg.ID] = volume
				cfg.Storage = &cluster.Storage{Name: "volume", View: func(string) (cluster.LogStore, error) { return volume, nil }}
				cfg.Storage.Open = func(path string, _ hclog.Logger) (cluster.LogStore, error) { return volume, os.MkdirAll(path, 0o700) }
			}, func(t *testing.T, v *testcluster.Virtual) {
				id := pick(v)
				writer := v.OtherThan(id)
				v.Set(writer, 1)
				time.Sleep(30 * time.Second) // until no checkpoint is due, whose write would reveal the hang
				responds := make(chan struct{})
				volumes[id].hung.Store(&responds)
				defer time.Sleep(time.Minute)
				defer close(responds)
				if _, err := v.Nodes[writer].Set(testcluster.Within(t, 10*time.Second), tree.Path{"after"}, 1); err != nil {
					t.Errorf("a write: %v", err)
				}
				time.Sleep(time.Minute)
				if role := v.Nodes[id].Status().Role; role != cluster.RoleStopped {
					t.Errorf("the member's role is %v, want it stopped", role)
				}
				scenarios.MustContain(t, v.Nodes[id].Err(), []string{"disk is hung"})
			})
		})
	}
}
