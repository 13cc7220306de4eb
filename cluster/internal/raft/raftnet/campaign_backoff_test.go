package raftnet

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// elect simulates an election that winner wins as soon as it may, and reports whether a paused first.
func elect(a *abstention, winner string) (paused bool) {
	a.observe("")
	time.Sleep(a.heartbeatTimeout)
	for paused = a.check() != nil; winner == a.self && a.check() != nil; {
		time.Sleep(a.electionTimeout)
	}
	a.observe(winner)
	time.Sleep(time.Second)
	return paused
}

func TestOnlyANodeThatSucceededItselfAbstains(t *testing.T) {
	// Each letter is the winner of an election, and a dot is a minute without one. want has a P where a pauses.
	for _, c := range []struct{ name, winners, want string }{
		{"changing leaders", "ababca", "------"},
		{"another node succeeds itself", "bbbba", "-----"},
		{"a succeeds itself", "aabcb", "--PPP"},
		{"a has been steady since", "aa.b", "--.-"},
		{"only a can win", "aaaaaaaaaaaaaaaaaaaa", "--P--P----P--------P"},
		{"another leader ends the penalty", "aaaaaabaab", "--P--P---P"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := &abstention{self: "a", heartbeatTimeout: time.Second, electionTimeout: time.Second}
			var got strings.Builder
			for _, winner := range c.winners {
				switch {
				case winner == '.':
					time.Sleep(time.Minute)
					got.WriteByte('.')
				case elect(a, string(winner)):
					got.WriteByte('P')
				default:
					got.WriteByte('-')
				}
			}
			if got.String() != c.want {
				t.Errorf("%s: the elections %s gave the pauses %s, want %s", c.name, c.winners, &got, c.want)
			}
		})
	}
}
