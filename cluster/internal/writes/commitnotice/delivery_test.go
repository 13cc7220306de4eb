package commitnotice_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/cluster/internal/writes/commitnotice"
)

// expect checks what has been sent to events, in any order.
func expect(t *testing.T, events chan string, want ...string) {
	t.Helper()
	var got []string
	for synctest.Wait(); len(events) > 0; {
		got = append(got, <-events)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReceiverInjectsTheNewestNotificationOnceItsEntryIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores, injected := storagetest.Open(t, storage.Options{}), make(chan string, 9)
		r := commitnotice.NewReceiver(stores, func(_ context.Context, leader string, index, term uint64) {
			injected <- fmt.Sprintf("%s %d %d", leader, index, term)
		})
		go r.Run(t.Context())
		r.Offer("a", 1, 1)
		expect(t, injected)
		r.Serve(t.Context(), "b", peer.EncodeNumbers(2, 3))
		stores.Logs().StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogNoop})
		expect(t, injected)
		stores.Logs().StoreLog(&raft.Log{Index: 2, Term: 3, Type: raft.LogNoop})
		expect(t, injected, "b 2 3")
		r.Offer("a", 1, 1)
		expect(t, injected)
	})
}

func TestNotifierAnnouncesBarriersAndConfigurationsToTheOtherMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, sent := peertest.New(t, "a", "a", "b", "c"), make(chan string, 9)
		n.Script[peer.KindCommitted] = func(_ context.Context, id string, body []byte) ([]byte, error) {
			sent <- fmt.Sprint(id, body)
			return nil, nil
		}
		// The notifier reads the term from a real Raft. This one never bootstraps, and stays in term 1.
		config, store, ref := raft.DefaultConfig(), raft.NewInmemStore(), new(raftstate.Ref)
		config.LocalID, config.Logger = "a", n.Log
		store.SetUint64(storage.KeyTerm, 1)
		_, network := raft.NewInmemTransport("a")
		r, err := raft.NewRaft(config, new(raft.MockFSM), store, store, raft.NewInmemSnapshotStore(), network)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Shutdown()
		ref.Set(r)
		pipeline := func(_ context.Context, id string, index, term uint64, _ bool) bool {
			if id == "d" {
				sent <- fmt.Sprint("pipeline to d: ", index, term)
			}
			return id == "d"
		}
		notifier := &commitnotice.Notifier{Env: n.Env, Raft: ref, Pipeline: pipeline}
		n.Tasks.Go(notifier.Run)
		expect(t, sent)
		n.Elect("a")
		expect(t, sent, "b[2 1]", "c[2 1]")
		n.Members.SetCommitted(5, storage.BootstrapConfiguration([]string{"a", "b", "d"}))
		expect(t, sent, "b[5 1]", "pipeline to d: 5 1")
		n.Elect("a") // the tracker's term now differs from Raft's
		n.Members.SetCommitted(6, n.Members.Latest())
		expect(t, sent)
	})
}
