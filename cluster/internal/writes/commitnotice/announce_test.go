package commitnotice_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/cluster/internal/writes/commitnotice"
	"example.com/gstate/fsm/protocol"
)

func TestLaterTermSupersedesAHigherIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores, injected := storagetest.Open(t, storage.Options{}), make(chan string, 9)
		r := commitnotice.NewReceiver(stores, func(_ context.Context, leader string, index, term uint64) {
			injected <- fmt.Sprintf("%s %d %d", leader, index, term)
		})
		go r.Run(t.Context())
		r.Offer("a", 9, 1) // announced, and never stored
		stores.Logs().StoreLog(&raft.Log{Index: 1, Term: 2, Type: raft.LogNoop})
		synctest.Wait() // a receiver that is still waking up could inject the next notification twice, which is harmless
		r.Offer("b", 1, 2)
		expect(t, injected, "b 1 2")
		r.Offer("a", 10, 1)
		r.Offer("b", 1, 2)
		expect(t, injected)
	})
}

func TestAnnouncementNeedsAQuorumOfTwo(t *testing.T) {
	const level = protocol.AnnounceEntriesLevel
	for name, test := range map[string]struct {
		// Each letter is an ID. The member a leads in term 1.
		voters, nonVoters string
		barrier           error
		term              uint64
		level             protocol.Level
		told              string
	}{
		"three voters":           {"abc", "", nil, 1, level, "bc"},
		"two voters":             {"ab", "cd", nil, 1, level, "b"},
		"one voter":              {"a", "b", nil, 1, level, ""},
		"four voters":            {"abcd", "", nil, 1, level, ""},
		"leader without a vote":  {"bc", "a", nil, 1, level, ""},
		"no barrier":             {"abc", "", raft.ErrLeadershipLost, 1, level, ""},
		"entry of another term":  {"abc", "", nil, 2, level, ""},
		"previous feature level": {"abc", "", nil, 1, level - 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, sent := peertest.New(t, "a"), make(chan string, 9)
				members := storage.BootstrapConfiguration(strings.Split(test.voters, ""))
				for _, id := range test.nonVoters {
					members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Suffrage: raft.Nonvoter})
				}
				n.Members.SetCommitted(2, members)
				n.Propose(t.Context(), [][]byte{protocol.EncodeRaise(test.level)})
				n.BeforeBarrier = func() error { return test.barrier }
				notifier := &commitnotice.Notifier{Env: n.Env, Raft: new(raftstate.Ref)}
				notifier.Pipeline = func(_ context.Context, id string, _, _ uint64, _ bool) bool { sent <- id; return true }
				n.Tasks.Go(notifier.Run)
				n.Elect("a")
				notifier.Announce(&raft.Log{Index: 9, Term: test.term})
				expect(t, sent, strings.Split(test.told, "")...)
				index, told := notifier.Announced(test.term)
				if strings.Join(told, "") != test.told || (index == 9) != (test.told != "") {
					t.Errorf("Announced = %d, %q", index, told)
				}
				index, _ = notifier.Announced(test.term + 1)
				if index != 0 {
					t.Errorf("Announced in the next term = %d", index)
				}
			})
		})
	}
}
