package raftstate_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftstate"
)

func TestRefReturnsZeroValuesUntilItIsSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, store := raft.DefaultConfig(), raft.NewInmemStore()
		config.LocalID, config.Logger = "a", hclog.NewNullLogger()
		_, network := raft.NewInmemTransport("a")
		r, err := raft.NewRaft(config, new(raft.MockFSM), store, store, raft.NewInmemSnapshotStore(), network)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Shutdown()
		r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}})
		<-r.LeaderCh()
		synctest.Wait()
		var ref raftstate.Ref
		for _, want := range []string{`false Follower "" 0 0 0 0 false false`, `true Leader "a" 2 2 2 1 false true`} {
			got := fmt.Sprintf("%v %v %q %d %d %d %d %v %v", ref.Started(), ref.State(), ref.Leader(), ref.CurrentTerm(),
				ref.LastIndex(), ref.AppliedIndex(), len(ref.Configuration().Servers), ref.LeadsIn(1), ref.LeadsIn(2))
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			ref.Set(r)
		}
	})
}
