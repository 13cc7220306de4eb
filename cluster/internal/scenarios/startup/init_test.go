package startup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// A cluster has grown from one node to three. After a power cut, the first node returns first, without its volume.
func TestFirstNodeWithoutItsVolumeWaitsForItsCluster(t *testing.T) {
	tier.Long(t)
	for _, restores := range []bool{false, true} {
		store := &backup.Archive{Store: backup.Dir(t.TempDir())}
		inGrownCluster(t, 1, "abc", func(cfg *cluster.Config) {
			cfg.Backups = cluster.BackupConfig{To: store, Every: time.Minute}
		}, func(t *testing.T, g grown) {
			time.Sleep(2 * time.Minute)
			g.StopAll()
			g.wipe("a")
			tune := g.Tune
			g.Tune = func(cfg *cluster.Config) {
				if tune(cfg); restores {
					cfg.Backups.RestoreFrom = store
				}
			}
			node, err := g.OpenWithin("a", time.Minute)
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "gstate init") {
				node.Close()
				t.Fatalf("Open returned %v, want it to wait and name the way out", err)
			}
			opened := make(chan error)
			go func() {
				_, err := g.TryStart(testcluster.Within(t, time.Hour), "a")
				opened <- err
			}()
			time.Sleep(time.Minute)
			g.startTogether("bc")
			err = <-opened
			if err != nil {
				t.Fatal(err)
			}
			g.wantWhole()
		})
	}
}

func TestEmptyQuorumWaitsForTheMemberWithTheData(t *testing.T) {
	inGrownCluster(t, 3, "abefd", nil, func(t *testing.T, g grown) {
		g.StopAll()
		g.wipe("ab")
		g.startTogether("ab")
		g.wantWaiting("ab")
		for id, node := range g.Nodes {
			if reason := node.Status().NotReady; !errors.Is(reason, cluster.ErrNoLeader) || !strings.Contains(fmt.Sprint(reason), `waits for peers ["c"]`) {
				t.Errorf("%s is not ready because: %v", id, reason)
			}
		}
		g.startTogether("def")
		g.wantWhole()
	})
}

func TestSoleNodeWithTLSNeedsInit(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		listPeers(v, "a")
		v.Tune = withTLS(t)
		node, err := v.OpenWithin("a", time.Minute)
		if !errors.Is(err, context.DeadlineExceeded) {
			node.Close()
			t.Fatalf("Open returned %v, want it to wait", err)
		}
		v.Init("a")
		writeNumbered(t, v.Start("a"), "new", 1)
	})
}

// The operator follows the advice of a node that waits, and the other node restarts meanwhile.
func TestInitOnOneWaitingNodeLetsAQuorumBootstrap(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		listPeers(v, "abc")
		v.Start("a")
		v.Start("b")
		v.MustHaveNoLeader()
		v.StopAll()
		v.Init("a")
		v.Start("a")
		v.MustHaveNoLeader()
		v.Stop("a") // the permission outlasts a start that has not bootstrapped
		v.Start("a")
		v.Start("b")
		time.Sleep(100 * time.Millisecond)
		v.Stop("b")
		v.Start("b")
		v.Set("b", 1)
		v.StopAll()

		// The last release rejects an identity file with an unknown field.
		identity, err := os.ReadFile(filepath.Join(v.ConfigOf("a").Dir, "identity.json"))
		if err != nil || strings.Contains(string(identity), `"init"`) {
			t.Errorf("after the bootstrap, the identity file is %s: %v", identity, err)
		}
	})
}

func TestInitDoesNotOverrideARunningCluster(t *testing.T) {
	for initial, voters := range map[int]string{1: "abc", 3: "abefd"} {
		inGrownCluster(t, initial, voters, nil, func(t *testing.T, g grown) {
			wiped := voters[:len(voters)/2]
			g.wipe(wiped)
			g.Init("a")
			g.startTogether(wiped)
			g.wantWhole()
		})
	}
}

func TestChangedPeerListEndsThePermissionOfInit(t *testing.T) {
	t.Parallel()
	onDisk, _ := scenarios.OnDisk(t)
	for _, tune := range []func(*cluster.Config){nil, onDisk} {
		testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
			listPeers(v, "abx")
			v.Init("a")
			listPeers(v, "abc")
			v.Start("a")
			v.Start("b")
			v.MustHaveNoLeader()
		})
	}
}

func TestWaitingNodeCanStartWithAShorterPeerList(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		listPeers(v, "abc")
		v.Start("a")
		v.Start("b")
		v.MustHaveNoLeader()
		v.StopAll()
		listPeers(v, "ab")
		v.StartAll()
		v.Set("a", 1)
	})
}

// A member without its disk waits for a quorum, and the operator tries another peer list meanwhile.
func TestChangedPeerListDoesNotMakeANodeForgetItsCluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, peers := range []string{"c", "abcd"} {
		tune, _ := scenarios.OnDisk(t)
		testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
			v.Set("a", 1)
			v.Converged()
			identity := sharedIdentity(v)
			v.StopAll()
			err := os.RemoveAll(v.ConfigOf("c").Dir)
			if err != nil {
				t.Fatal(err)
			}
			v.Start("a")
			v.Start("c")
			v.MustHaveNoLeader()
			v.Stop("c")

			listPeers(v, peers)
			v.Start("c")
			v.MustHaveNoLeader()
			v.Stop("c")
			err = cluster.Init(v.ConfigOf("c"))
			if !errors.Is(err, cluster.ErrExists) {
				t.Fatalf("Init with the peers %q = %v, want ErrExists", peers, err)
			}

			listPeers(v, "abcd")
			v.Start("c")
			listPeers(v, "abc")
			v.Start("b")
			v.Set("c", 2)
			if now := sharedIdentity(v); now != identity {
				t.Errorf("the identity changed from %q to %q", identity, now)
			}
		})
	}
}

func TestInitRefuses(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		want := func(what string, cfg cluster.Config, kind error) {
			t.Helper()
			err := cluster.Init(cfg)
			if !errors.Is(err, kind) {
				t.Errorf("%s: Init = %v, want %v", what, err, kind)
			}
		}
		v.Set("a", 1)
		v.Converged()
		want("a running node", v.ConfigOf("a"), cluster.ErrInUse)
		v.StopAll()
		want("a member", v.ConfigOf("a"), cluster.ErrExists)
		alone := v.ConfigOf("a")
		alone.Peers = alone.Peers[:1]
		want("a member with another peer list", alone, cluster.ErrExists)

		err := os.RemoveAll(v.ConfigOf("c").Dir)
		if err != nil {
			t.Fatal(err)
		}
		v.Start("a")
		v.Start("c")
		v.MustHaveNoLeader()
		v.Stop("c")
		want("a member that has found its cluster", v.ConfigOf("c"), cluster.ErrExists)
		v.Start("b")
		v.Start("c")
		v.Set("c", 2)

		fresh := cluster.Config{ID: "x", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "x", Address: "x:7000"}}}
		for what, change := range map[string]func(*cluster.Config){
			"NoBootstrap":  func(cfg *cluster.Config) { cfg.NoBootstrap = true },
			"Join":         func(cfg *cluster.Config) { cfg.Join, cfg.JoinToken = []string{"a:7000"}, "secret" },
			"Dev":          func(cfg *cluster.Config) { cfg.Dev, cfg.Peers = true, nil },
			"no directory": func(cfg *cluster.Config) { cfg.Dir = "" },
		} {
			cfg := fresh
			change(&cfg)
			want(what, cfg, cluster.ErrInvalid)
		}
		want("an empty directory", fresh, nil)
		want("a second call", fresh, cluster.ErrExists)
	})
}
