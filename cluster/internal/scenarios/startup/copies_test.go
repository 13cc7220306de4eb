package startup

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
)

// site is a set of machines for the members a, b and c, each with a data directory.
type site struct {
	*testcluster.Virtual
	name string
	dirs map[string]string
}

var siteMembers = []string{"a", "b", "c"}

func newSite(t *testing.T, net *memnet.Network, name string) *site {
	s := &site{testcluster.New(t, 0, nil), name, map[string]string{}}
	s.Net = net
	for _, id := range siteMembers {
		s.Peers = append(s.Peers, cluster.Peer{ID: id, Address: name + id + ":7000"})
	}
	s.Tune = func(cfg *cluster.Config) {
		if s.dirs[cfg.ID] == "" {
			s.dirs[cfg.ID] = t.TempDir()
			t.Cleanup(s.StopAll)
		}
		testcluster.WithToken(cfg)
		cfg.Dir, cfg.Tune, cfg.Network, cfg.Logger = s.dirs[cfg.ID], nil, net.Host(name+cfg.ID), testcluster.Logger(t, name+cfg.ID)
	}
	return s
}

// withCopies runs a test on a live production cluster, and stopped copies of its directories. If
// grown is set, a fourth member has joined and left, so the log has the members' addresses.
func withCopies(t *testing.T, grown bool, test func(t *testing.T, production, staging *site)) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New()
		production, staging := newSite(t, net, ""), newSite(t, net, "staging-")
		defer staging.StopAll()
		production.startEach(siteMembers...)
		if production.Set(production.Leader(), 1); grown {
			if err := production.Joined("d").Leave(testcluster.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			production.Stop("d")
		}
		time.Sleep(time.Second)
		production.StopAll()
		staging.copyFrom(production, siteMembers...)
		production.startEach(siteMembers...)
		production.Leader()
		test(t, production, staging)
	})
}

func (s *site) copyFrom(other *site, ids ...string) {
	for _, id := range ids {
		s.dirs[id] = s.T.TempDir()
		if err := os.CopyFS(s.dirs[id], os.DirFS(other.dirs[id])); err != nil {
			s.T.Fatal(err)
		}
	}
}

func (s *site) startEach(ids ...string) {
	for _, id := range ids {
		s.Start(id)
	}
}

// cutOff partitions the site from the given hosts.
func (s *site) cutOff(hosts ...string) {
	for _, host := range hosts {
		for _, id := range siteMembers {
			s.Net.Cut(s.name+id, host)
		}
	}
}

// mustStop requires that a node fails to open or stops, and names the address of its other process.
func (s *site) mustStop(id, address string) {
	s.T.Helper()
	node, err := s.Take(id), error(nil)
	if node == nil {
		node, err = s.Open(id)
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
		s.T.Errorf("%s%s has the error %v, want that it is already running at %s", s.name, id, err, address)
	}
}

// wantConflict requires that a node runs, and checks whether it reports a conflict.
func wantConflict(t *testing.T, node *cluster.Node, want bool) {
	t.Helper()
	if s := node.Status(); s.Err != nil || (s.Conflict != "") != want {
		t.Errorf("%s has the error %v and the conflict %q, want a conflict: %v", s.ID, s.Err, s.Conflict, want)
	}
}

// undisturbed returns a function that requires that the running nodes still have their terms, members and trees.
func (s *site) undisturbed() func() {
	describe := func() string {
		states := map[string]string{}
		for id, node := range s.Nodes {
			status := node.Status()
			states[id] = fmt.Sprint(status.Ready, status.Term, status.Leader, testcluster.Addresses(node), node.Tree().Digest())
		}
		return fmt.Sprint(states)
	}
	time.Sleep(3 * time.Second)
	before := describe()
	return func() {
		s.T.Helper()
		if time.Sleep(5 * time.Second); describe() != before {
			s.T.Errorf("the working cluster changed from\n%s\nto\n%s", before, describe())
		}
	}
}

func TestCopiesDoNotStartBesideTheirOriginals(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, grown := range map[string]bool{"grown": true, "unchanged": false} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, grown, func(t *testing.T, production, staging *site) {
				check := production.undisturbed()
				for _, id := range siteMembers {
					staging.mustStop(id, id+":7000")
				}
				check()
				production.Stop("a") // a supervisor retries the copy while the original restarts
				staging.mustStop("a", "a:7000")
				production.Start("a")
				production.Set("a", 2)

				production.Stop("a") // as the error advises
				staging.copyFrom(production, "a")
				copy(staging.Peers[1:], production.Peers[1:])
				if err := staging.Start("a").WaitReady(testcluster.Within(t, time.Minute)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestCopyOfOneMemberStops(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, prepare := range map[string]func(staging *site){
		"only the peers reach the original": func(s *site) { s.Net.Cut("staging-a", "a") },
		"the configuration is cloned too": func(s *site) {
			tune := s.Tune
			s.Tune = func(cfg *cluster.Config) { tune(cfg); cfg.Advertise, cfg.Listen = "a:7000", "staging-a:7000" }
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, false, func(t *testing.T, production, staging *site) {
				defer production.undisturbed()()
				copy(staging.Peers[1:], production.Peers[1:])
				prepare(staging)
				staging.mustStop("a", "a:7000")
			})
		})
	}
}

// The copies of a and b keep dialing the production's c, and have the higher term.
func TestCopiesThatStartedBehindAPartitionDoNoHarmWhenItHeals(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprint("restarted=", restarted), func(t *testing.T) {
			withCopies(t, true, func(t *testing.T, production, staging *site) {
				check := production.undisturbed()
				staging.cutOff(siteMembers...)
				staging.startEach("a", "b")
				for i := range 3 {
					staging.Set(staging.Leader(), 10+i)
					if err := staging.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Minute), staging.Follower()); err != nil {
						t.Fatal(err)
					}
				}
				if !restarted {
					staging.Net.HealAll()
					time.Sleep(12 * time.Second)
					staging.Set("a", 20)
					wantConflict(t, staging.Nodes["a"], true)
					wantConflict(t, staging.Nodes["b"], true)
					check()
					return
				}
				staging.StopAll()
				staging.startEach("a", "b")
				staging.Leader()
				staging.Net.HealAll()
				time.Sleep(10 * time.Second)
				check()
				production.Stop(staging.Leader())
				production.Leader()
				defer production.undisturbed()()
				staging.StopAll()
				staging.startEach("a", "b")
				staging.Set(staging.Leader(), 20)
			})
		})
	}
}

// startReady starts a node, and waits until it is ready and its peers have its address.
func (s *site) startReady(id string) {
	s.T.Helper()
	if err := s.Start(id).WaitReady(testcluster.Within(s.T, time.Minute)); err != nil {
		s.T.Fatal(err)
	}
	time.Sleep(10 * time.Second)
}

func TestOldDiskOfAMovedMemberStops(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withCopies(t, true, func(t *testing.T, old, moved *site) {
		old.Stop("a")
		moved.copyFrom(old, "a")
		moved.startReady("a")
		check := moved.undisturbed()
		old.mustStop("a", "staging-a:7000")
		check()
		moved.Stop("a") // a supervisor retries the old disk while the member restarts
		old.mustStop("a", "staging-a:7000")
		moved.startReady("a")

		moved.Stop("a") // as the error advises
		delete(old.dirs, "a")
		old.startReady("a")
	})
}

func TestMovedMemberStopsIfItsOldDiskHasTakenItsPlace(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withCopies(t, true, func(t *testing.T, old, moved *site) {
		old.Stop("a")
		moved.copyFrom(old, "a")
		copy(moved.Peers[1:], old.Peers[1:])
		moved.startReady("a")
		moved.Stop("a")
		old.startReady("a")
		moved.mustStop("a", "a:7000")

		old.Stop("a") // as the error advises
		delete(moved.dirs, "a")
		moved.startReady("a")
	})
}

func TestAllMembersMoveWhateverRunsAtTheirOldAddresses(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		grown         bool
		before, after func(old, moved *site)
	}{
		"packets are dropped": {grown: true, before: func(_, moved *site) { moved.cutOff(siteMembers...) }},
		"another cluster with the same names": {before: func(old, _ *site) {
			clear(old.dirs)
			old.startEach(siteMembers...)
			old.Set(old.Leader(), 1)
		}},
		"the old disks boot later": {grown: true, after: func(old, _ *site) { old.startEach(siteMembers...) }},
	} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, c.grown, func(t *testing.T, old, moved *site) {
				if old.StopAll(); c.before != nil {
					c.before(old, moved)
				}
				moved.startEach(siteMembers...)
				moved.Set(moved.Leader(), 2)
				defer moved.undisturbed()()
				if c.after != nil {
					c.after(old, moved)
					time.Sleep(15 * time.Second)
				}
			})
		})
	}
}
