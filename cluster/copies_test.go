package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/transport/memnet"
)

// site is a set of machines for the members a, b and c, each with a data directory.
type site struct {
	*virtual
	name string
	dirs map[string]string
}

var siteMembers = []string{"a", "b", "c"}

func newSite(t *testing.T, net *memnet.Network, name string) *site {
	s := &site{&virtual{t: t, net: net, disks: map[string]*disk{}, nodes: map[string]*cluster.Node{}}, name, map[string]string{}}
	for _, id := range siteMembers {
		s.peers = append(s.peers, cluster.Peer{ID: id, Address: name + id + ":7000"})
	}
	s.tune = func(cfg *cluster.Config) {
		if s.dirs[cfg.ID] == "" {
			s.dirs[cfg.ID] = t.TempDir()
			t.Cleanup(s.stopAll)
		}
		withToken(cfg)
		cfg.Dir, cfg.Tune, cfg.Network, cfg.Logger = s.dirs[cfg.ID], nil, net.Host(name+cfg.ID), testLogger(t, name+cfg.ID)
	}
	return s
}

// withCopies runs a test on a live production cluster of a release, and stopped copies of its directories. If
// grown is set, a fourth member has joined and left, so the log has the members' addresses.
func withCopies(t *testing.T, release fsm.Level, grown bool, test func(t *testing.T, production, staging *site)) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New()
		production, staging := newSite(t, net, ""), newSite(t, net, "staging-")
		defer staging.stopAll()
		production.releases = map[string]fsm.Level{"a": release, "b": release, "c": release}
		production.startEach(siteMembers...)
		if production.set(production.leader(), 1); grown {
			if err := production.joined("d").Leave(within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			production.stop("d")
		}
		time.Sleep(time.Second)
		production.stopAll()
		staging.copyFrom(production, siteMembers...)
		production.startEach(siteMembers...)
		production.leader()
		test(t, production, staging)
	})
}

func (s *site) copyFrom(other *site, ids ...string) {
	for _, id := range ids {
		s.dirs[id] = s.t.TempDir()
		if err := os.CopyFS(s.dirs[id], os.DirFS(other.dirs[id])); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *site) startEach(ids ...string) {
	for _, id := range ids {
		s.start(id)
	}
}

// cutOff partitions the site from the given hosts.
func (s *site) cutOff(hosts ...string) {
	for _, host := range hosts {
		for _, id := range siteMembers {
			s.net.Cut(s.name+id, host)
		}
	}
}

// mustStop requires that a node fails to open or stops, and names the address of its other process.
func (s *site) mustStop(id, address string) {
	s.t.Helper()
	node, err := s.take(id), error(nil)
	if node == nil {
		node, err = s.open(id)
	}
	if err == nil {
		select {
		case <-node.Done():
		case <-time.After(20 * time.Second):
		}
		err = node.Err()
		node.Close()
	}
	if !errors.Is(err, cluster.ErrExists) || !strings.Contains(err.Error(), "already running at "+address) {
		s.t.Errorf("%s%s has the error %v, want that it is already running at %s", s.name, id, err, address)
	}
}

// undisturbed returns a function that requires that the running nodes still have their terms, members and trees.
func (s *site) undisturbed() func() {
	describe := func() string {
		states := map[string]string{}
		for id, node := range s.nodes {
			status := node.Status()
			states[id] = fmt.Sprint(status.Ready, status.Term, status.Leader, addresses(node), node.Tree().Digest())
		}
		return fmt.Sprint(states)
	}
	time.Sleep(3 * time.Second)
	before := describe()
	return func() {
		s.t.Helper()
		if time.Sleep(5 * time.Second); describe() != before {
			s.t.Errorf("the working cluster changed from\n%s\nto\n%s", before, describe())
		}
	}
}

func TestCopiesDoNotStartBesideTheirOriginals(t *testing.T) {
	for name, c := range map[string]struct {
		release fsm.Level
		grown   bool
	}{"grown": {fsm.KnownLevel, true}, "unchanged": {fsm.KnownLevel, false}, "older release": {5, true}} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, c.release, c.grown, func(t *testing.T, production, staging *site) {
				check := production.undisturbed()
				for _, id := range siteMembers {
					staging.mustStop(id, id+":7000")
				}
				check()
				production.stop("a") // a supervisor retries the copy while the original restarts
				staging.mustStop("a", "a:7000")
				production.start("a")
				production.set("a", 2)

				production.stop("a") // as the error advises
				staging.copyFrom(production, "a")
				copy(staging.peers[1:], production.peers[1:])
				if err := staging.start("a").WaitReady(within(t, time.Minute)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestCopyOfOneMemberStops(t *testing.T) {
	for name, c := range map[string]struct {
		release fsm.Level
		prepare func(staging *site)
	}{
		"only the peers reach the original":     {fsm.KnownLevel, func(s *site) { s.net.Cut("staging-a", "a") }},
		"only older peers know the old address": {5, func(*site) {}},
		"older peers are far away": {5, func(s *site) {
			for _, id := range siteMembers {
				s.net.Delay("staging-a", id, 300*time.Millisecond)
				s.net.Delay(id, "staging-a", 300*time.Millisecond)
			}
		}},
		"the configuration is cloned too": {fsm.KnownLevel, func(s *site) {
			tune := s.tune
			s.tune = func(cfg *cluster.Config) { tune(cfg); cfg.Advertise, cfg.Listen = "a:7000", "staging-a:7000" }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, c.release, false, func(t *testing.T, production, staging *site) {
				defer production.undisturbed()()
				copy(staging.peers[1:], production.peers[1:])
				c.prepare(staging)
				staging.mustStop("a", "a:7000")
			})
		})
	}
}

// The copies of a and b keep dialing the production's c, and have the higher term.
func TestCopiesThatStartedBehindAPartitionDoNoHarmWhenItHeals(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprint("restarted=", restarted), func(t *testing.T) {
			withCopies(t, fsm.KnownLevel, true, func(t *testing.T, production, staging *site) {
				check := production.undisturbed()
				staging.cutOff(siteMembers...)
				staging.startEach("a", "b")
				for i := range 3 {
					staging.set(staging.leader(), 10+i)
					if err := staging.nodes["a"].TransferLeadership(within(t, time.Minute), staging.follower()); err != nil {
						t.Fatal(err)
					}
				}
				if !restarted {
					staging.net.HealAll()
					staging.mustStop("a", "a:7000")
					staging.mustStop("b", "b:7000")
					check()
					return
				}
				staging.stopAll()
				staging.startEach("a", "b")
				staging.leader()
				staging.net.HealAll()
				time.Sleep(10 * time.Second)
				check()
				production.stop(staging.leader())
				production.leader()
				defer production.undisturbed()()
				staging.stopAll()
				staging.startEach("a", "b")
				staging.set(staging.leader(), 20)
			})
		})
	}
}

// startReady starts a node, and waits until it is ready and its peers have its address.
func (s *site) startReady(id string) {
	s.t.Helper()
	if err := s.start(id).WaitReady(within(s.t, time.Minute)); err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
}

func TestOldDiskOfAMovedMemberStops(t *testing.T) {
	withCopies(t, fsm.KnownLevel, true, func(t *testing.T, old, moved *site) {
		old.stop("a")
		moved.copyFrom(old, "a")
		moved.startReady("a")
		check := moved.undisturbed()
		old.mustStop("a", "staging-a:7000")
		check()
		moved.stop("a") // a supervisor retries the old disk while the member restarts
		old.mustStop("a", "staging-a:7000")
		moved.startReady("a")

		moved.stop("a") // as the error advises
		delete(old.dirs, "a")
		old.startReady("a")
	})
}

func TestMovedMemberStopsIfItsOldDiskHasTakenItsPlace(t *testing.T) {
	for _, release := range []fsm.Level{5, fsm.KnownLevel} {
		withCopies(t, release, true, func(t *testing.T, old, moved *site) {
			old.stop("a")
			delete(old.releases, "a")
			moved.copyFrom(old, "a")
			copy(moved.peers[1:], old.peers[1:])
			moved.startReady("a")
			moved.stop("a")
			old.startReady("a")
			moved.mustStop("a", "a:7000")

			old.stop("a") // as the error advises
			delete(moved.dirs, "a")
			moved.startReady("a")
		})
	}
}

func TestAllMembersMoveWhateverRunsAtTheirOldAddresses(t *testing.T) {
	for name, c := range map[string]struct {
		grown         bool
		before, after func(old, moved *site)
	}{
		"packets are dropped": {grown: true, before: func(_, moved *site) { moved.cutOff(siteMembers...) }},
		"another cluster with the same names": {before: func(old, _ *site) {
			clear(old.dirs)
			old.startEach(siteMembers...)
			old.set(old.leader(), 1)
		}},
		"the old disks boot later": {grown: true, after: func(old, _ *site) { old.startEach(siteMembers...) }},
	} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, fsm.KnownLevel, c.grown, func(t *testing.T, old, moved *site) {
				if old.stopAll(); c.before != nil {
					c.before(old, moved)
				}
				moved.startEach(siteMembers...)
				moved.set(moved.leader(), 2)
				defer moved.undisturbed()()
				if c.after != nil {
					c.after(old, moved)
					time.Sleep(15 * time.Second)
				}
			})
		})
	}
}
