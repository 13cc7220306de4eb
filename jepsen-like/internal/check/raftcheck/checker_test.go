package raftcheck

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// play runs a script of steps "NODE ACTION NUMBERS", separated by semicolons, and returns the
// violations. The numbers of store are an index, a term and optional data; queue is a store that reaches the disk
// only with flush. The numbers of lead are a term and optionally the count of voters, which are a, b and so on.
// Those of configure are an index, a term and that count.
func play(t *testing.T, script string) []Violation {
	var c Checker
	processes, states := map[string]*process{}, map[string]*progress{}
	for step := range strings.SplitSeq(script, ";") {
		words := strings.Fields(step)
		node, action := words[0], words[1]
		var n [3]uint64
		for i, word := range words[2:] {
			var err error
			if n[i], err = strconv.ParseUint(word, 10, 64); err != nil {
				t.Fatal(err)
			}
		}
		if processes[node] == nil || action == "restart" {
			state := &progress{term: 1}
			states[node], processes[node] = state, c.start(node, func() progress { return *state })
		}
		switch p, state := processes[node], states[node]; action {
		case "restart":
		case "lead":
			state.term = n[0]
			p.elected(firstVoters(n[1]))
		case "follow":
			state.term = n[0]
			p.notLeading()
		case "store":
			p.stored([]*raft.Log{{Index: n[0], Term: n[1], Data: fmt.Append(nil, n[2])}}, state.term)
			state.flushed = n[0]
		case "queue":
			p.stored([]*raft.Log{{Index: n[0], Term: n[1], Data: fmt.Append(nil, n[2])}}, state.term)
		case "flush":
			state.flushed = n[0]
		case "configure":
			p.stored([]*raft.Log{{Index: n[0], Term: n[1], Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(firstVoters(n[2]))}}, state.term)
			state.flushed = n[0]
		case "unobserved":
			c.AllowUnobserved()
		case "delete":
			p.deleted(n[0], n[1])
		case "commit":
			state.commit = n[0]
			p.update(func(*Checker) {})
		case "commit-silently":
			state.commit = n[0]
		case "snapshot":
			state.snapshot = n[0]
		default:
			t.Fatalf("unknown action in %q", step)
		}
	}
	return c.TakeViolations()
}

// firstVoters returns a configuration of five members, of which the first n vote.
func firstVoters(n uint64) (configuration raft.Configuration) {
	for i, id := range []raft.ServerID{"a", "b", "c", "d", "e"} {
		server := raft.Server{ID: id, Suffrage: raft.Nonvoter}
		if uint64(i) < n {
			server.Suffrage = raft.Voter
		}
		configuration.Servers = append(configuration.Servers, server)
	}
	return configuration
}

func TestDurableCommits(t *testing.T) {
	const followers = "b follow 2; c follow 2; d follow 2; e follow 2; "
	for _, test := range []struct {
		name, script string
		violates     bool
	}{
		{"follower commits before the leader", "a lead 2 3; a store 1 2; b store 1 2; b commit 1", false},
		{"leader has flushed", "a lead 2 3; a queue 1 2; a queue 2 2; b store 1 2; a flush 1; b commit 1", false},
		{"leader has not flushed", "a lead 2 3; a queue 1 2; b store 1 2; b commit 1; a flush 1", true},
		{"leader has flushed a part", "a lead 2 3; a queue 1 2; a queue 2 2; b store 1 2; b store 2 2; a flush 1; b commit 2", true},
		{"both followers without the leader", "a lead 2 3; a queue 1 2; b store 1 2; c store 1 2; b commit 1", false},
		{"leader alone", "a lead 2 3; a store 1 2; a commit 1", true},
		{"two of four voters", "a lead 2 4; a store 1 2; b store 1 2; b commit 1", true},
		{"leader and a non-voter", "a lead 2 3; a store 1 2; d store 1 2; d commit 1", true},
		{"leader that does not vote", "d lead 2 3; d store 1 2; b store 1 2; b commit 1", true},
		{"entry of an earlier term", "a lead 2 3; a store 1 2; a lead 4 3; a store 2 4; b follow 4; b store 1 2; b commit 1", true},
		{"earlier term below the leader's", "a lead 2 3; a store 1 2; a lead 4 3; a store 2 4; b follow 4; b store 1 2; b store 2 4; b commit 2", false},
		{"entry after a promotion", "a lead 2 3; a configure 1 2 4; a store 2 2; b configure 1 2 4; b store 2 2; b commit 2", true},
		{"entry before a promotion", "a lead 2 3; a store 1 2; a configure 2 2 4; b store 1 2; b commit 1", false},
		{"entry after a demotion", "a lead 2 3; a configure 1 2 2; a store 2 2; c configure 1 2 2; c store 2 2; c commit 2", true},
		{"demotion lowers the quorum", "a lead 2 4; a store 1 2; b store 1 2; a configure 2 2 3; a commit 1", false},
		{"disk lost afterwards", "a lead 2 3; a store 1 2; b store 1 2; b restart; a commit 1", false},
		{"unobserved member", "a lead 2 3; a unobserved; a store 1 2; a commit 1", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := play(t, followers+test.script)
			if test.violates && (len(got) != 1 || got[0].Rule != DurableCommits) || !test.violates && len(got) > 0 {
				t.Errorf("got %v, want a violation: %v", got, test.violates)
			}
		})
	}
}

func TestRules(t *testing.T) {
	for _, test := range []struct {
		name, script string
		want         Rule
	}{
		{"one leader in each term", "a lead 2; b lead 3; a lead 4", ""},
		{"two leaders in a term", "a lead 2; a follow 3; b lead 2", ElectionSafety},
		{"elected again after a restart", "a lead 2; a restart; a lead 2", ElectionSafety},

		{"equal logs", "a store 1 1; a store 2 2; b store 1 1; b store 2 2", ""},
		{"uncommitted suffix replaced", "a store 1 1; a store 2 2; b store 1 1; b store 2 3; a delete 2 2; a store 2 3", ""},
		{"different data", "a store 1 1 7; b store 1 1 8", LogMatching},
		{"different data after a restart", "a store 1 1 7; a restart; a store 1 1 8", LogMatching},
		{"different predecessors", "a store 1 1; a store 2 3; b store 1 2; b store 2 3", LogMatching},
		{"stale predecessor under a snapshot", "a store 1 1; a store 2 3; b store 1 2; b snapshot 1; b store 2 3", ""},
		{"first copy follows a snapshot", "c snapshot 1; c store 2 3; a store 1 1; a store 2 3; b store 1 2; b store 2 3", LogMatching},

		{"different entries committed", "a store 1 1; a commit 1; b store 1 2; b commit 1", CommittedEntries},
		{"commit just before the end", "a store 1 1; a commit 1; b store 1 2; b commit-silently 1", CommittedEntries},
		{"commit just before a crash", "a store 1 1; a commit-silently 1; a restart; a store 1 2; a commit 1", CommittedEntries},
		{"committed entry deleted", "a store 1 1; b store 1 1; a commit 1; b delete 1 1", CommittedEntries},
		{"committed entry overwritten", "a store 1 1; a commit 1; a store 1 2", CommittedEntries},
		{"committed entry stored again", "a store 1 1; a commit 1; a store 1 1", ""},
		{"compaction", "a store 1 1; a commit 1; a snapshot 1; a delete 1 1", ""},
		{"conflict with a committed entry deleted", "a store 1 2; a commit 1; b store 1 1; b delete 1 1", ""},
		{"stale entry under a committed snapshot", "a store 1 2; a commit 1; b store 1 1; b snapshot 1; b commit 1", ""},
		{"deleted in a term before the commit", "a store 1 2; b store 1 2; a lead 4; a commit 1; b follow 3; b delete 1 1", ""},

		{"complete leader", "a store 1 1; b store 1 1; a commit 1; b lead 2", ""},
		{"leader with a snapshot", "a store 1 1; a commit 1; b snapshot 1; b lead 2", ""},
		{"leader lacks an entry", "a store 1 1; a commit-silently 1; b lead 2", LeaderCompleteness},
		{"leader has another entry", "a store 1 1; a commit 1; b store 1 2; b lead 3", LeaderCompleteness},
		{"leader lost its log", "a store 1 1; a commit 1; a restart; a lead 2", LeaderCompleteness},
		{"old leader commits after the election", "a lead 2; a store 1 2; b lead 3; a commit 1", LeaderCompleteness},
		{"delayed leader of an earlier term", "a lead 3; a store 1 3; a commit 1; b lead 2", ""},
		{"commit turns out to be older", "a store 1 1; c store 1 1; a follow 3; a commit 1; b lead 2; c commit 1", LeaderCompleteness},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := play(t, test.script)
			if test.want == "" && len(got) > 0 || test.want != "" && (len(got) != 1 || got[0].Rule != test.want) {
				t.Errorf("got %v, want rule %q", got, test.want)
			}
		})
	}
}

func TestOnlyTheFirstViolationOfARuleIsReported(t *testing.T) {
	var got []string
	for _, violation := range play(t, "a lead 2; b lead 2; c lead 2") {
		got = append(got, violation.String())
	}
	want := []string{"election-safety: violated the guarantee that a term has at most one leader: " +
		"node b was elected in term 2; expected no election after that of node a"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
