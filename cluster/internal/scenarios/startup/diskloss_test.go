package startup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// grown is a cluster whose membership differs from its peer list. Lists of members are written
// as strings with one letter per ID.
type grown struct {
	*testcluster.Virtual
	identity string
}

func letters(ids string) []string { return strings.Split(ids, "") }

// inGrownCluster bootstraps a cluster with the given number of initial members, and changes it until
// its members are the given voters. The last of them leads. Each node always starts with the
// configuration of its first start: an initial member with the peer list, and any other node with
// the initial members' addresses to join. tune may be nil.
func inGrownCluster(t *testing.T, initial int, voters string, tune func(*cluster.Config), test func(t *testing.T, g grown)) {
	original := func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		if !slices.ContainsFunc(cfg.Peers, func(p cluster.Peer) bool { return p.ID == cfg.ID }) {
			for _, peer := range cfg.Peers {
				cfg.Join = append(cfg.Join, peer.Address)
			}
			cfg.Peers, cfg.Advertise = nil, cfg.ID+":7000"
		}
		if tune != nil {
			tune(cfg)
		}
	}
	testcluster.Run(t, initial, original, func(t *testing.T, v *testcluster.Virtual) {
		ctx, ids := testcluster.Within(t, time.Hour), letters(voters)
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		check(v.Nodes["a"].SetSettings(ctx, cluster.Settings{Voters: len(ids)}))
		for _, id := range ids {
			if v.Nodes[id] == nil {
				check(v.Start(id).WaitReady(ctx))
				check(v.Nodes["a"].PromoteMember(ctx, id))
			}
		}
		leader := v.Nodes[ids[len(ids)-1]]
		check(leader.TransferLeadership(ctx, ids[len(ids)-1]))
		for _, peer := range v.Peers {
			if !slices.Contains(ids, peer.ID) {
				check(leader.RemoveMember(ctx, peer.ID))
				v.Stop(peer.ID)
			}
		}
		writeNumbered(t, leader, "old", 3)
		v.Converged()
		test(t, grown{v, sharedIdentity(v)})
	})
}

// wipe stops nodes and discards their disks.
func (g grown) wipe(ids string) {
	for _, id := range letters(ids) {
		if g.Nodes[id] != nil {
			g.Stop(id)
		}
		delete(g.Disks, id)
	}
}

// startTogether starts nodes concurrently, because Open may wait for the others.
func (g grown) startTogether(ids string) {
	g.T.Helper()
	var starting sync.WaitGroup
	for _, id := range letters(ids) {
		starting.Go(func() {
			if _, err := g.TryStart(testcluster.Within(g.T, 2*time.Minute), id); err != nil {
				g.T.Errorf("%s: %v", id, err)
			}
		})
	}
	if starting.Wait(); g.T.Failed() {
		g.T.FailNow()
	}
}

// wantWhole checks that the running nodes are the voters of the original cluster, and have its data.
func (g grown) wantWhole() {
	g.T.Helper()
	if identity := sharedIdentity(g.Virtual); identity != g.identity {
		g.T.Fatalf("the cluster has the identity %q, want %q", identity, g.identity)
	}
	g.AwaitMembers(strings.Join(slices.Sorted(maps.Keys(g.Nodes)), "* ") + "*")
	g.Converged()
	for id, node := range g.Nodes {
		if n := childCount(node.Tree(), "old"); n != 3 {
			g.T.Errorf("%s has %d of the 3 items", id, n)
		}
	}
}

// wantWaiting checks that nodes have no cluster after a minute, and that they do not advise a recovery.
func (g grown) wantWaiting(ids string) {
	g.T.Helper()
	time.Sleep(time.Minute)
	for _, id := range letters(ids) {
		s := g.Nodes[id].Status()
		if s.Ready || s.Identity != "" || strings.Contains(strings.ToLower(fmt.Sprint(s.NotReady)), "recover") {
			g.T.Errorf("%s has the identity %q, and is not ready because: %v", id, s.Identity, s.NotReady)
		}
	}
}

// cut separates two groups of nodes in both directions.
func (g grown) cut(some, others string) {
	for _, a := range letters(some) {
		for _, b := range letters(others) {
			g.Net.Cut(a, b)
			g.Net.Cut(b, a)
		}
	}
}

func TestMinorityThatLosesItsDisksRejoins(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		initial       int
		voters, wiped string
	}{
		"a majority of the initial members":        {3, "abefd", "ab"},
		"all initial members":                      {3, "abcefgd", "abc"},
		"the only initial member":                  {1, "abc", "a"},
		"the only initial member, and its joiner":  {1, "abcde", "ab"},
		"an initial member under a later leader":   {3, "abced", "a"},
		"the last initial member":                  {3, "aed", "a"},
		"members that joined":                      {3, "bcdea", "de"},
		"a member whose join addresses have left":  {3, "efd", "e"},
		"the leader, which joined, and an initial": {3, "abefd", "ad"},
	} {
		t.Run(name, func(t *testing.T) {
			inGrownCluster(t, c.initial, c.voters, nil, func(t *testing.T, g grown) {
				g.wipe(c.wiped)
				g.startTogether(c.wiped)
				g.wantWhole()
				// The readmitted members vote: the cluster now survives the loss of other members.
				others := slices.DeleteFunc(letters(c.voters), func(id string) bool { return strings.Contains(c.wiped, id) })
				for _, id := range others[:len(c.voters)/2] {
					g.Stop(id)
				}
				writeNumbered(t, g.Nodes[c.wiped[:1]], "new", 1)
			})
		})
	}
}

func TestAnyMinorityOfAnyMembershipRejoins(t *testing.T) {
	for seed := range uint64(tier.Pick(4, 200)) {
		random := rand.New(rand.NewPCG(seed, 0))
		shuffled := func(ids string) string {
			list := letters(ids)
			random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
			return strings.Join(list, "")
		}
		initial, voters := 1+random.IntN(4), shuffled("abcdefg")[:3+2*random.IntN(2)]
		wiped := shuffled(voters)[:len(voters)/2]
		t.Run(fmt.Sprintf("%d initial members, voters %s, wiped %s", initial, voters, wiped), func(t *testing.T) {
			inGrownCluster(t, initial, voters, nil, func(t *testing.T, g grown) {
				for _, id := range letters(wiped) {
					if random.IntN(2) == 0 {
						g.Net.Isolate(id) // the machine disappears without closing its connections
					}
				}
				g.wipe(wiped)
				time.Sleep(time.Duration(random.IntN(20_000)) * time.Millisecond)
				g.Net.HealAll()
				g.startTogether(wiped)
				g.wantWhole()
			})
		})
	}
}

func TestEmptyMembersThatOnlyAFollowerReachesWait(t *testing.T) {
	tier.Long(t)
	inGrownCluster(t, 3, "abefd", nil, func(t *testing.T, g grown) {
		g.wipe("ab")
		g.cut("ab", "de")
		g.startTogether("ab")
		g.wantWaiting("ab")
		// They do not forget the cluster when they restart during a complete partition.
		g.cut("ab", "f")
		g.Stop("a")
		g.Stop("b")
		g.startTogether("ab")
		g.wantWaiting("ab")
		g.Net.HealAll()
		g.wantWhole()
	})
}

func TestEmptyMembersWaitForAClusterWithoutAQuorum(t *testing.T) {
	tier.Long(t)
	inGrownCluster(t, 3, "abefd", nil, func(t *testing.T, g grown) {
		g.wipe("ab")
		g.Stop("d")
		g.Stop("e")
		g.startTogether("ab")
		g.wantWaiting("ab")
		g.startTogether("de")
		g.wantWhole()
	})
}

func TestRemovedInitialMembersDoNotBootstrap(t *testing.T) {
	inGrownCluster(t, 3, "efd", nil, func(t *testing.T, g grown) {
		for _, id := range letters("def") { // the log no longer has the addresses
			if err := scenarios.Inside(g.Nodes[id]).TakeSnapshot(); err != nil {
				t.Fatal(err)
			}
			g.Stop(id)
		}
		g.startTogether("def")
		g.wipe("abc")
		g.startTogether("abc")
		time.Sleep(time.Minute)
		for _, id := range letters("abc") {
			if s := g.Nodes[id].Status(); s.Identity != "" || !errors.Is(s.Err, cluster.ErrRemoved) {
				t.Errorf("%s has the identity %q and the error %v, want none and ErrRemoved", id, s.Identity, s.Err)
			}
		}
	})
}

// TestMemberWithdrawsFromABootstrapThatCannotFinish: a has counted b as empty and agreed to
// bootstrap, but the cluster reaches b before b agrees.
func TestMemberWithdrawsFromABootstrapThatCannotFinish(t *testing.T) {
	tier.Long(t)
	inGrownCluster(t, 3, "abefd", nil, func(t *testing.T, g grown) {
		g.wipe("ab")
		g.cut("ab", "def")
		g.Init("a")
		g.Start("a")
		time.Sleep(10 * time.Second)
		g.Start("b")
		time.Sleep(1500 * time.Millisecond)
		g.Net.HealAll()
		g.cut("a", "def")
		time.Sleep(time.Minute)
		if a, b := g.Nodes["a"].Identity(), g.Nodes["b"].Identity(); a != "" || b != g.identity {
			t.Fatalf("a has the identity %q without a readmission, and b %q", a, b)
		}
		g.Net.HealAll()
		g.wantWhole()
	})
}

// wantSuperseded checks that nodes stop within a few seconds, and say why.
func (g grown) wantSuperseded(ids string) {
	g.T.Helper()
	time.Sleep(4 * time.Second)
	for _, id := range letters(ids) {
		node := g.Take(id)
		defer node.Close()
		if err := node.Err(); !errors.Is(err, cluster.ErrWrongIdentity) || !strings.Contains(err.Error(), g.identity) || strings.Contains(err.Error(), "recover") {
			g.T.Errorf("%s has the error %v, want one that names the older cluster", id, err)
		}
	}
}

func TestNewerClusterStopsWhenItMeetsTheOlder(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		initial int
		// newer bootstrap the second cluster, or join it. Only met can reach the older one, whose
		// members in down are stopped meanwhile.
		voters, newer, met, down string
	}{
		"two of five":                     {3, "abefd", "ab", "ab", ""},
		"only one member is reached":      {3, "abefd", "abc", "a", ""},
		"the only initial member":         {1, "abc", "a", "a", ""},
		"the newer cluster has grown too": {3, "abefd", "abxy", "ab", ""},
		"the older one regains a quorum":  {3, "abefd", "ab", "ab", "d"},
		"removed members":                 {3, "efd", "ab", "ab", ""},
	} {
		t.Run(name, func(t *testing.T) {
			inGrownCluster(t, c.initial, c.voters, nil, func(t *testing.T, g grown) {
				older := strings.Join(slices.DeleteFunc(letters(c.voters), func(id string) bool { return strings.Contains(c.newer, id) }), "")
				g.wipe(c.newer)
				g.cut(c.newer, older)
				g.Init("a")
				g.startTogether(c.newer)
				writeNumbered(t, g.Nodes["a"], "new", 5)
				for _, id := range letters(c.down) {
					g.Stop(id)
				}
				time.Sleep(5 * time.Second)
				g.Net.HealAll()
				g.cut(strings.TrimPrefix(c.newer, c.met), older)
				// a and b reach each other first, and must not stop before they have also reached x.
				for _, from := range letters(c.met) {
					for _, to := range letters("ab") {
						g.Net.Delay(from, to, 5*time.Millisecond)
					}
					g.Net.Delay(from, "x", 100*time.Millisecond)
				}
				if c.down != "" {
					time.Sleep(20 * time.Second)
					writeNumbered(t, g.Nodes["a"], "new", 6)
					g.startTogether(c.down)
					writeNumbered(t, g.Nodes[c.down], "later", 1)
				}
				g.wantSuperseded(c.newer)

				g.Net.HealAll()
				g.wipe(c.newer)
				g.startTogether(strings.Join(slices.DeleteFunc(letters(c.newer), func(id string) bool { return !strings.Contains(c.voters, id) }), ""))
				g.wantWhole()
			})
		})
	}
}

func TestSupersededMemberDoesNotStartAgain(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	root := t.TempDir()
	onDisk := func(cfg *cluster.Config) {
		if cfg.ID == "a" {
			cfg.Dir, cfg.Tune = filepath.Join(root, "a"), nil
		}
	}
	inGrownCluster(t, 1, "abc", onDisk, func(t *testing.T, g grown) {
		empty := func() {
			if err := os.RemoveAll(filepath.Join(root, "a")); err != nil {
				t.Fatal(err)
			}
		}
		g.Stop("a")
		empty()
		g.Net.Isolate("a")
		g.Init("a")
		writeNumbered(t, g.Start("a"), "new", 1)
		g.Net.HealAll()
		g.wantSuperseded("a")
		g.Net.Isolate("a")
		if node, err := g.Open("a"); !errors.Is(err, cluster.ErrWrongIdentity) || !strings.Contains(err.Error(), g.identity) {
			node.Close()
			t.Fatalf("the next start fails with %v", err)
		}
		// The error names two ways out: one without the older cluster, and one with it.
		if err := os.Remove(filepath.Join(root, "a", "superseded")); err != nil {
			t.Fatal(err)
		}
		writeNumbered(t, g.Start("a"), "new", 2)
		g.Stop("a")
		g.Net.HealAll()
		empty()
		g.Start("a")
		g.wantWhole()
	})
}

// TestRemainsOfAReplacedClusterDoNotStopItsSuccessor: the returning member's cluster can never have a quorum again.
func TestRemainsOfAReplacedClusterDoNotStopItsSuccessor(t *testing.T) {
	inGrownCluster(t, 3, "abd", nil, func(t *testing.T, g grown) {
		g.Stop("d")
		g.wipe("abc")
		g.startTogether("abc")
		successor := sharedIdentity(g.Virtual)
		g.Start("d")
		d := g.Take("d")
		defer d.Close()
		wantForeign(t, d)
		if now := sharedIdentity(g.Virtual); now != successor || now == g.identity {
			t.Errorf("the identities were %q and %q, and now it is %q", g.identity, successor, now)
		}
	})
}

// TestSoleInitialMemberRemembersItsCluster interrupts the member's wait for a quorum.
func TestSoleInitialMemberRemembersItsCluster(t *testing.T) {
	inGrownCluster(t, 1, "abc", nil, func(t *testing.T, g grown) {
		g.wipe("a")
		g.Stop("b")
		for range 2 {
			if node, err := g.OpenWithin("a", 20*time.Second); !errors.Is(err, context.DeadlineExceeded) {
				node.Close()
				t.Fatalf("Open returned %v, want it to wait for readmission", err)
			}
			g.Net.Isolate("a")
		}
		g.Net.HealAll()
		g.startTogether("ab")
		g.wantWhole()
	})
}

func TestFirstStartWaitsOnlyAFewSeconds(t *testing.T) {
	for _, c := range []struct {
		initial int
		tune    func(*cluster.Config)
		limit   time.Duration
	}{{1, nil, 0}, {1, testcluster.WithToken, 2500 * time.Millisecond}, {3, testcluster.WithToken, 7 * time.Second}} {
		testcluster.Run(t, c.initial, c.tune, func(t *testing.T, v *testcluster.Virtual) {
			v.StopAll()
			clear(v.Disks)
			if c.initial == 1 && c.tune != nil {
				v.Init("a")
			}
			began := time.Now()
			v.StartAll()
			if sharedIdentity(v); time.Since(began) > c.limit+100*time.Millisecond {
				t.Errorf("%d initial members were ready after %v, want at most %v", c.initial, time.Since(began), c.limit)
			}
		})
	}
}

// TestRecoverRefusesWhileUnknownVotersHaveAQuorum recovers from a member that has missed the growth.
func TestRecoverRefusesWhileUnknownVotersHaveAQuorum(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	var stale cluster.Config
	tune := func(cfg *cluster.Config) {
		if testcluster.WithToken(cfg); cfg.ID == "e" {
			cfg.Dir, cfg.Tune = root, nil
			stale = *cfg
		}
	}
	testcluster.Run(t, 5, tune, func(t *testing.T, v *testcluster.Virtual) {
		sharedIdentity(v)
		v.Stop("e")
		ctx := testcluster.Within(t, time.Hour)
		for _, id := range letters("xy") {
			v.Joined(id)
			if err := v.Nodes["a"].PromoteMember(ctx, id); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range letters("bcd") {
			if err := v.Nodes["a"].RemoveMember(ctx, id); err != nil {
				t.Fatal(err)
			}
			v.Stop(id)
		}
		v.Leader()
		if _, err := cluster.Recover(ctx, stale, true); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("Recover returned %v, want ErrMajorityLives", err)
		}
	})
}
