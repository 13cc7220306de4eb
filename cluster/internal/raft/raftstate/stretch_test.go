package raftstate_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftstate"
)

// startRaft starts one of two voters, with timeouts and a lease of 1 s.
func startRaft(t *testing.T, transport *raft.InmemTransport) (*raft.Raft, *raftstate.Ref) {
	config, store, snapshots := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	config.LocalID, config.LeaderLeaseTimeout, config.Logger = raft.ServerID(transport.LocalAddr()), time.Second, hclog.NewNullLogger()
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	if err := raft.BootstrapCluster(config, store, store, snapshots, transport, members); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(config, new(raft.MockFSM), store, store, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Shutdown().Error() })
	ref := new(raftstate.Ref)
	ref.Set(r)
	return r, ref
}

// This test fails if a later release of Raft stores its lease elsewhere.
func TestStretchChangesTheLeadersLease(t *testing.T) {
	for _, c := range []struct {
		extensions []time.Duration
		lease      time.Duration
	}{
		{nil, time.Second},
		{[]time.Duration{time.Second}, 2 * time.Second},
		{[]time.Duration{time.Minute}, 3 * time.Second},
		{[]time.Duration{time.Minute, time.Second}, 2 * time.Second},
		{[]time.Duration{time.Minute, 0}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, a := raft.NewInmemTransport("a")
			_, b := raft.NewInmemTransport("b")
			a.Connect("b", b)
			b.Connect("a", a)
			_, leader := startRaft(t, a)
			_, other := startRaft(t, b)
			for !leader.IsLeader() {
				time.Sleep(time.Second)
				leader, other = other, leader
			}
			for _, extension := range c.extensions {
				leader.Stretch(extension)
			}
			a.DisconnectAll()
			b.DisconnectAll()
			began := time.Now()
			for leader.IsLeader() {
				time.Sleep(10 * time.Millisecond)
			}
			// The last heartbeat was up to 200 ms before the cut.
			if took := time.Since(began); took < c.lease-250*time.Millisecond || took > c.lease+50*time.Millisecond {
				t.Errorf("after the extensions %v, the leader stayed for %v, want %v", c.extensions, took, c.lease)
			}
		})
	}
}

func TestReloadKeepsTheExtension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := raft.NewInmemTransport("a")
		r, ref := startRaft(t, a)
		ref.Stretch(time.Second)
		err := ref.Reload(func(config *raft.ReloadableConfig) {
			if config.HeartbeatTimeout != time.Second {
				t.Errorf("the change sees a heartbeat timeout of %v", config.HeartbeatTimeout)
			}
			config.ElectionTimeout = 5 * time.Second
		})
		stretched := r.ReloadableConfig()
		ref.Stretch(0)
		if plain := r.ReloadableConfig(); err != nil || stretched.ElectionTimeout != 6*time.Second || plain.ElectionTimeout != 5*time.Second {
			t.Errorf("the election timeout is %v with the extension and %v without: %v", stretched.ElectionTimeout, plain.ElectionTimeout, err)
		}
	})
}

func TestVaryingExtensionDoesNotKeepACandidateFromRetrying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := raft.NewInmemTransport("a")
		_, b := raft.NewInmemTransport("b")
		a.Connect("b", b)
		_, ref := startRaft(t, a)
		attempts := 0
		for i, began := 0, time.Now(); time.Since(began) < time.Minute; i++ {
			ref.Stretch(time.Duration(3-i%4) * 100 * time.Millisecond)
			select {
			case request := <-b.Consumer():
				request.Respond(&raft.RequestPreVoteResponse{}, nil)
				attempts++
			case <-time.After(250 * time.Millisecond):
			}
		}
		if attempts < 10 {
			t.Errorf("the candidate made %d attempts in a minute", attempts)
		}
	})
}
