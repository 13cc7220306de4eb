package membership_test

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/storage"
)

func TestViewMergesTheLogWithOtherSources(t *testing.T) {
	view := membership.NewView(map[string]string{"a": "peers:1", "b": "peers:2", "c": "log:3"}, new(raftstate.Ref))
	view.SetCommitted(5, raft.Configuration{Servers: []raft.Server{
		{ID: "a", Address: "a"}, {ID: "b", Address: "log:2"}, {ID: "c", Address: "log:3", Suffrage: raft.Nonvoter},
	}})
	view.SetCommitted(4, storage.BootstrapConfiguration([]string{"outdated"}))
	view.LearnAddresses(map[string]string{"b": "learned:2", "d": "learned:4"})
	for id, want := range map[string][]string{
		"a": {"peers:1"}, "b": {"log:2", "peers:2", "learned:2"}, "c": {"log:3"}, "d": {"learned:4"}, "host:5": {"host:5"}, "e": nil,
	} {
		if got := view.Addresses(id); !slices.Equal(got, want) {
			t.Errorf("Addresses(%q) = %q, want %q", id, got, want)
		}
	}
	if others, voters := view.Others("a"), view.Voters(); !slices.Equal(others, []string{"b", "c", "d"}) || !slices.Equal(voters, []string{"a", "b"}) || view.Has("d") {
		t.Errorf("Others = %q, Voters = %q, Has(d) = %v", others, voters, view.Has("d"))
	}
}

func TestLastConfigurationAtStartupIsNotCommitted(t *testing.T) {
	log, view, ids := raft.NewInmemStore(), membership.NewView(nil, new(raftstate.Ref)), []string{"a", "b", "c", "d"}
	for i, want := range []uint64{1, 1, 2, 3} { // the bootstrap entry is committed by definition
		entry := &raft.Log{Index: uint64(i + 1), Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(storage.BootstrapConfiguration(ids[:i+1]))}
		log.StoreLog(entry)
		err := view.ObserveStartup(log).GetLog(entry.Index, new(raft.Log))
		if got, index, _ := view.Committed(); err != nil || index != want || !slices.Equal(storage.Voters(got), ids[:want]) {
			t.Errorf("after entry %d: committed %v at %d, want index %d; error %v", entry.Index, got, index, want, err)
		}
	}
}
