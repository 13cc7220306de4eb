package raftnet

import (
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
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

func TestOnlyARefusalOrALongSilenceShowsThatAVoterHasStopped(t *testing.T) {
	refused, timeout := fmt.Errorf("dial: %w", syscall.ECONNREFUSED), os.ErrDeadlineExceeded
	for _, c := range []struct {
		name     string
		outcomes []error // of one RPC in each second
		running  bool
	}{
		{"never contacted", nil, false},
		{"responds", []error{nil}, true},
		{"lossy link", []error{nil, timeout, io.EOF}, true},
		{"silent for long", []error{nil, timeout, timeout, timeout}, false},
		{"killed", []error{nil, refused}, false},
		{"killed behind a lossy link", []error{nil, refused, timeout}, false},
		{"restarted", []error{nil, refused, nil, timeout}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var peers peerTracker
			for _, err := range c.outcomes {
				time.Sleep(time.Second)
				peers.update("b", 0, err)
			}
			if got := peers.running("b", 3*time.Second); got != c.running {
				t.Errorf("%s: running is %v, want %v", c.name, got, c.running)
			}
		})
	}
}
