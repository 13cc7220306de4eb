package reconfig

import (
	"strings"
	"testing"
	"time"
)

// TestNextVoter encodes each member as a letter: L is the leader, v a voter, V a long-unreachable
// voter, r an eligible non-voter, n an ineligible one, and N an unreachable one.
func TestNextVoter(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		members string
		wanted  int
		want    string
	}{
		{"Lvv", 3, ""},
		{"Lvvr", 3, ""},
		{"Lvrr", 3, "promote 2"},
		{"Lvr", 3, "promote 2"},
		{"Lvn", 3, ""},
		{"LvN", 3, ""},
		{"Lr", 3, ""},
		{"Lrr", 3, "promote 1"},
		{"Lrn", 3, ""},
		{"LvV", 3, ""},
		{"LvVn", 3, ""},
		{"LvVr", 3, "demote 2"},
		{"LVVrr", 3, "demote 2"},
		{"LvvV", 3, "demote 3"},
		{"LvvvV", 3, "demote 4"},
		{"Lvvrr", 5, "promote 3"},
		{"Lvvr", 5, ""},
		{"Lvvvr", 5, "promote 4"},
		{"LvvvVr", 5, "demote 4"},
		{"LvvVV", 5, ""},
		{"LvvVV", 3, "demote 4"},
	} {
		var members []health
		for i, state := range test.members {
			m := health{id: string(rune('0' + i)), voter: strings.ContainsRune("vVL", state), self: state == 'L', firstPolled: now.Add(-time.Hour), lastResponse: now}
			if strings.ContainsRune("VN", state) {
				m.lastResponse = now.Add(-time.Hour)
			}
			if state == 'r' {
				m.eligibleSince = now.Add(-time.Minute)
			}
			members = append(members, m)
		}
		next, _ := nextVoterChange(members, test.wanted, now, 10*time.Minute)
		if got := strings.TrimSpace(string(next.Action) + " " + next.Member); got != test.want {
			t.Errorf("%s, of which %d are to vote: %q, want %q", test.members, test.wanted, got, test.want)
		}
	}
}

// TestPromotionDelayIsCappedByReplaceAfter checks that a non-voter is eligible after
// ReplaceAfter or 10 s, whichever is shorter.
func TestPromotionDelayIsCappedByReplaceAfter(t *testing.T) {
	now := time.Now()
	for replaceAfter, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Minute: 10 * time.Second} {
		for _, ready := range []time.Duration{want - 1, want} {
			members := []health{{id: "a", voter: true, self: true}, {id: "b", voter: true, lastResponse: now}, {id: "c", lastResponse: now, eligibleSince: now.Add(-ready)}}
			if _, ok := nextVoterChange(members, 3, now, replaceAfter); ok != (ready == want) {
				t.Errorf("ready for %v, with a dead one replaced after %v: %v", ready, replaceAfter, ok)
			}
		}
	}
}

// TestFormerVoterIsNotReadyAtOnce checks that time as a voter does not count toward eligibility.
func TestFormerVoterIsNotReadyAtOnce(t *testing.T) {
	now, upToDate := time.Now(), memberProgress{applied: 9, votes: true}
	member := health{voter: true}.afterPoll(upToDate, nil, 9, now.Add(-time.Hour))
	member.voter = false
	if got := member.afterPoll(upToDate, nil, 9, now).eligibleSince; !got.Equal(now) {
		t.Errorf("it is ready since %v before it lost its vote", now.Sub(got))
	}
}
