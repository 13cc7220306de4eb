package reconfig_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/tree"
)

const lastIndex = 100

// leader is member a with a fake Raft, proposer and followers. Configurations are written as
// strings with one letter per member: upper case for a voter, lower case for a non-voter.
type leader struct {
	*peertest.Node
	manager *reconfig.Manager
	// faults maps a member to "down", "hung" (its disk), "lagging" or "newer term".
	faults map[string]string
	// caughtUp ends the fault "lagging".
	caughtUp, held atomic.Bool
	confirmErr     error
	campaigns      chan string
	steps          int
}

func newLeader(t *testing.T, members string, faults map[string]string) *leader {
	l := &leader{Node: peertest.New(t, "a"), faults: faults, campaigns: make(chan string, 1)}
	var configuration raft.Configuration
	for letter := range strings.SplitSeq(members, "") {
		id := strings.ToLower(letter)
		server := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id + ":1")}
		if id == letter {
			server.Suffrage = raft.Nonvoter
		}
		configuration.Servers = append(configuration.Servers, server)
	}
	l.Members.SetCommitted(5, configuration)
	l.Script[peer.KindProgress] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
		if faults[id] == "down" {
			return nil, syscall.ECONNREFUSED
		}
		return peer.EncodeNumbers(lastIndex-peer.Flag(faults[id] == "lagging" && !l.caughtUp.Load()), 1), nil
	}
	l.Script[peer.KindTerm] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
		return peer.EncodeNumbers(l.CurrentTerm() + peer.Flag(faults[id] == "newer term")), nil
	}
	l.manager = reconfig.New(reconfig.Options{
		Env: l.Env, Raft: l, Proposer: l, Followers: l,
		ConfirmLeadership: func(context.Context) (uint64, error) { return 0, l.confirmErr },
	})
	l.Elect("a")
	return l
}

func (l *leader) members() (letters string) {
	for _, server := range l.Members.Latest().Servers {
		if server.Suffrage == raft.Voter {
			letters += strings.ToUpper(string(server.ID))
		} else {
			letters += string(server.ID)
		}
	}
	return letters
}

// serve sends one request from member a, and returns the result or the transient error.
func (l *leader) serve(c reconfig.Change) (reconfig.Result, error) {
	from := func(ctx context.Context, _ string, body []byte) ([]byte, error) {
		return l.manager.Serve(ctx, "a", body)
	}
	return reconfig.Send(context.Background(), peertest.Script{peer.KindChange: from}, "a", c)
}

func (*leader) LastContact(string) time.Time { return time.Now() }

func (*leader) OpenConnections([]string) {}

type future struct{ err error }

func (f future) Error() error { return f.err }
func (future) Index() uint64  { return 0 }

// commit replaces the member id by the given servers, if index is that of the current configuration.
func (l *leader) commit(index uint64, id raft.ServerID, servers ...raft.Server) raft.IndexFuture {
	old, current, _ := l.Members.Committed()
	if l.steps++; index != current {
		return future{errors.New("configuration changed")}
	}
	servers = append(servers, slices.DeleteFunc(old.Clone().Servers, func(s raft.Server) bool { return s.ID == id })...)
	slices.SortFunc(servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	l.Members.SetCommitted(index+1, raft.Configuration{Servers: servers})
	return future{}
}

func (l *leader) AddVoter(id raft.ServerID, address raft.ServerAddress, index uint64, _ time.Duration) raft.IndexFuture {
	return l.commit(index, id, raft.Server{ID: id, Address: address})
}

func (l *leader) AddNonvoter(id raft.ServerID, address raft.ServerAddress, index uint64, _ time.Duration) raft.IndexFuture {
	server, known := membership.ServerOf(l.Members.Latest(), string(id))
	if server.ID, server.Address = id, address; !known {
		server.Suffrage = raft.Nonvoter
	}
	return l.commit(index, id, server)
}

func (l *leader) DemoteVoter(id raft.ServerID, index uint64, _ time.Duration) raft.IndexFuture {
	return l.commit(index, id, raft.Server{ID: id, Address: raft.ServerAddress(id + ":1"), Suffrage: raft.Nonvoter})
}

func (l *leader) RemoveServer(id raft.ServerID, index uint64, _ time.Duration) raft.IndexFuture {
	return l.commit(index, id)
}

func (*leader) LastIndex() uint64               { return lastIndex }
func (*leader) CommitIndex() uint64             { return lastIndex }
func (*leader) AppliedIndex() uint64            { return lastIndex }
func (l *leader) AskToCampaign(id string) error { l.campaigns <- id; return nil }

func (l *leader) Hold(context.Context, time.Duration) func() {
	l.held.Store(true)
	return func() { l.held.Store(false) }
}

func (l *leader) AwaitStored(ctx context.Context, id string, _ uint64) error {
	if l.faults[id] == "hung" {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestChangesAreIdempotentAndKeepAQuorum(t *testing.T) {
	type change = reconfig.Change
	type faults = map[string]string
	removeC, promoteC := change{Action: reconfig.Remove, Member: "c"}, change{Action: reconfig.Promote, Member: "c"}
	for _, c := range []struct {
		name, before string
		faults       faults
		change       change
		// after is the resulting configuration, if rejection is nil.
		after     string
		rejection error
	}{
		{"add", "AB", nil, change{Action: reconfig.Add, Member: "c", Address: "c:1", Empty: true}, "ABc", nil},
		{"move", "AB", nil, change{Action: reconfig.Move, Member: "b", Address: "b:2"}, "AB", nil},
		{"promote", "ABc", nil, promoteC, "ABC", nil},
		{"demote", "ABC", nil, change{Action: reconfig.Demote, Member: "c"}, "ABc", nil},
		{"remove a dead voter", "ABC", faults{"c": "down"}, removeC, "AB", nil},
		{"remove a non-voter", "ABc", faults{"b": "down"}, removeC, "AB", nil},
		{"remaining voter is down", "ABC", faults{"b": "down"}, removeC, "", errs.ErrMajority},
		{"remaining voter stores nothing", "ABC", faults{"b": "hung"}, removeC, "", errs.ErrMajority},
		{"remaining voter has a newer term", "ABC", faults{"b": "newer term"}, removeC, "", errs.ErrMajority},
		{"new voter stores nothing", "Ac", faults{"c": "hung"}, promoteC, "", errs.ErrMajority},
		{"only voter", "Ab", nil, change{Action: reconfig.Demote, Member: "a"}, "", errs.ErrMajority},
		{"voter rejoins empty", "AB", nil, change{Action: reconfig.Add, Member: "b", Address: "b:1", Empty: true}, "", tree.ErrExists},
		{"ID of a running member", "Ab", nil, change{Action: reconfig.Add, Member: "b", Address: "b:2", Empty: true}, "", tree.ErrExists},
		{"address in use", "AB", nil, change{Action: reconfig.Add, Member: "c", Address: "b:1"}, "", tree.ErrInvalid},
		{"unknown member", "AB", nil, promoteC, "", tree.ErrNotFound},
		{"unknown action", "AB", nil, change{Action: "future", Member: "b"}, "", tree.ErrInvalid},
		{"transfer to a non-voter", "Ab", nil, change{Action: reconfig.Transfer, Member: "b"}, "", tree.ErrNotFound},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, steps := newLeader(t, c.before, c.faults), 1
			if c.rejection != nil {
				c.after, steps = c.before, 0
			}
			for attempt := range 2 {
				result, err := l.serve(c.change)
				if err != nil || !errors.Is(result.Err(), c.rejection) || l.members() != c.after || l.steps != steps {
					t.Errorf("%s, attempt %d: %+v, error %v, members %s after %d steps", c.name, attempt, result, err, l.members(), l.steps)
				}
			}
		})
	}
}

func TestOutdatedRequestIsRetriedWithTheLeadersIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, follower := newLeader(t, "ABC", nil), peertest.New(t, "b", "a", "b", "c")
		var seen []uint64
		follower.Script[peer.KindChange] = func(ctx context.Context, _ string, body []byte) ([]byte, error) {
			var c reconfig.Change
			if err := json.Unmarshal(body, &c); err != nil || l.steps != 0 {
				t.Errorf("request %s after %d steps: %v", body, l.steps, err)
			}
			seen = append(seen, c.Since)
			return l.manager.Serve(ctx, "b", body)
		}
		follower.Elect("a")
		manager := reconfig.New(reconfig.Options{Env: follower.Env})
		result, err := manager.Request(t.Context(), reconfig.Change{Action: reconfig.Remove, Member: "c"})
		if want := (reconfig.Result{Leader: "a", Term: 1, Index: 6}); err != nil || result != want || !slices.Equal(seen, []uint64{1, 5}) {
			t.Errorf("Request = %+v, %v, after requests for the configurations %v", result, err, seen)
		}
	})
}

func TestPromotionWaitsForCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, "Ab", map[string]string{"b": "lagging"})
		time.AfterFunc(5*peertest.ElectionTimeout, func() { l.caughtUp.Store(true) })
		_, err := l.manager.Request(t.Context(), reconfig.Change{Action: reconfig.Promote, Member: "b"})
		if err != nil || !l.caughtUp.Load() || l.members() != "AB" {
			t.Errorf("error %v, caught up %v, members %s", err, l.caughtUp.Load(), l.members())
		}
	})
}

func TestDeposedLeaderDoesNotAnswerFromItsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, "AB", nil)
		l.confirmErr = peer.ErrNoQuorum
		// By the stale configuration, the first change is in effect and the second is invalid.
		for _, c := range []reconfig.Change{{Action: reconfig.Remove, Member: "c"}, {Action: reconfig.Promote, Member: "c"}} {
			if result, err := l.serve(c); !errors.Is(err, peer.ErrNoQuorum) {
				t.Errorf("%s: %+v, %v", c.Action, result, err)
			}
		}
		l.Elect("b")
		if result, err := l.serve(reconfig.Change{Action: reconfig.Demote, Member: "b"}); !errors.Is(err, leadership.ErrNotLeading) {
			t.Errorf("on a follower: %+v, %v", result, err)
		}
	})
}

func TestTransferHoldsProposalsForAtMostAnElectionTimeout(t *testing.T) {
	for _, wins := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l, done := newLeader(t, "ABC", map[string]string{"b": "hung"}), make(chan error)
			go func() { done <- l.manager.TryStepDown(t.Context()) }()
			if successor := <-l.campaigns; successor != "c" || !l.held.Load() {
				t.Errorf("%s campaigns; proposals held: %v", successor, l.held.Load())
			}
			if wins {
				l.Elect("c")
			} else {
				time.Sleep(peertest.ElectionTimeout + time.Millisecond)
			}
			if held, err := l.held.Load(), <-done; held || (err == nil) != wins {
				t.Errorf("successor wins: %v; proposals held: %v; error %v", wins, held, err)
			}
		})
	}
}
