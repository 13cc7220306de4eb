package storage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

func TestRecoverFromOneOfThreeMembers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		for key, options := range map[string][]cluster.Op{
			"stays":    {cluster.Set(tree.Path{"stays"}, 1)},
			"leased":   {cluster.Set(tree.Path{"leased"}, 1), cluster.Expire(tree.Path{"leased"}, time.Hour)},
			"instance": {cluster.Set(tree.Path{"instance"}, 1), cluster.Ephemeral(tree.Path{"instance"}, time.Hour)},
		} {
			if _, err := v.Nodes["a"].Apply(ctx, options...); err != nil {
				t.Fatal(key, err)
			}
		}
		v.Converged()
		last := v.Nodes["a"].Tree().Revision()
		v.Stop("a")
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), false); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("with two of three running: %v", err)
		}
		v.Stop("b")
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), true); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("with one that makes a majority with it: %v", err)
		}
		v.Stop("c")
		before := contentsOf(t, dir("a"))
		plan, err := cluster.Recover(ctx, v.ConfigOf("a"), true)
		if err != nil || !slices.Equal(plan.Silent, []string{"b", "c"}) || plan.Folder.Tree.Revision() < last || plan.Former != "" {
			t.Fatalf("the dry run says %+v, %v", plan, err)
		}
		if files, err := os.ReadDir(filepath.Dir(dir("a"))); err != nil || len(files) != 3 || !maps.Equal(contentsOf(t, dir("a")), before) {
			t.Errorf("the dry run has left %v, %v", files, err)
		}
		done, err := cluster.Recover(ctx, v.ConfigOf("a"), false)
		if err != nil || done.Former != dir("a")+".former" {
			t.Fatalf("recovered %+v, %v", done, err)
		}

		all := v.Peers
		v.Peers = all[:1]
		node := v.Start("a")
		v.Peers = all
		if err := node.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
		now := node.Tree()
		if got := now.Root().Value().String(); got != `{"leased":1,"stays":1}` || now.Revision() <= last {
			t.Errorf("revision %d after %d has %s", now.Revision(), last, got)
		}
		if left, ok := node.Lease(tree.Path{"leased"}); !ok || left > time.Hour {
			t.Errorf("the lease has %v left", left)
		}
		stays, _ := now.Get(tree.Path{"stays"})
		scenarios.ExpectSkipped(t, node, 0, stays.Created())
		scenarios.ExpectSkipped(t, node, last, stays.Created())
		scenarios.ExpectSkipped(t, node, stays.Created()-1, stays.Created())
		if oldest := node.Status().Remembered; oldest != stays.Created() {
			t.Errorf("the oldest revision is %d, want %d", oldest, stays.Created())
		}
		if _, err := node.Set(ctx, tree.Path{"new"}, 1); err != nil {
			t.Fatal(err)
		}
		oldMembersDoNoHarm(v, node)
	})
}

// oldMembersDoNoHarm restarts the other members of the old cluster. They form a quorum and resume
// that cluster, but must not affect the new one.
func oldMembersDoNoHarm(v *testcluster.Virtual, node *cluster.Node) {
	t, ctx := v.T, testcluster.Within(v.T, time.Hour)
	term := node.Status().Term
	for _, id := range []string{"b", "c"} {
		old := v.Start(id)
		time.Sleep(time.Minute)
		if _, ok := old.Tree().Get(tree.Path{"new"}); ok {
			t.Errorf("%s has a write of the new cluster", id)
		}
	}
	if _, err := v.Nodes["b"].Set(ctx, tree.Path{"old"}, 1); err != nil {
		t.Error("two of the former three do not go on:", err)
	}
	if _, ok := node.Tree().Get(tree.Path{"old"}); ok || node.Status().Role != cluster.RoleLeader || node.Status().Term != term {
		t.Errorf("the new cluster was disturbed: %+v", node.Status())
	}
	v.Stop("b")
	v.Stop("c")
}

// A member that has joined has no peer list, so the voters and their addresses come from its log.
func TestMemberThatHasJoinedBecomesTheClusterThatIsLeft(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 2, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		if err := v.Join("d").PromoteMember(ctx, "d"); err != nil {
			t.Fatal(err)
		}
		v.Set("d", 1)
		v.Stop("d")
		joined := v.ConfigOf("d")
		joined.Peers, joined.Join, joined.Advertise = nil, []string{"a:7000"}, "d:7000"
		if _, err := cluster.Recover(ctx, joined, false); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("with two of three running: %v", err)
		}
		v.StopAll()
		done, err := cluster.Recover(ctx, joined, false)
		if err != nil || !slices.Equal(done.Silent, []string{"a", "b"}) {
			t.Fatalf("recovered %+v, %v", done, err)
		}
		v.Peers = []cluster.Peer{{ID: "d", Address: "d:7000"}}
		v.Start("d")
		v.Set("d", 2)
		if reported := testcluster.Suffrage(v.Nodes["d"]); reported != "d*" {
			t.Errorf("the members are %s", reported)
		}
	})
}

// A recovery that is interrupted between its steps can be repeated.
func TestInterruptedRecoveryIsRepeated(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		if _, err := v.Nodes["a"].Set(ctx, tree.Path{"x"}, 1); err != nil {
			t.Fatal(err)
		}
		v.StopAll()
		for _, leave := range []func() error{
			func() error { return os.Mkdir(dir("a")+".recovering", 0o700) },
			func() error { return os.Rename(dir("a"), dir("a")+".former") },
		} {
			if err := leave(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), false); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Recover(ctx, v.ConfigOf("b"), false); err != nil {
			t.Error("another one:", err)
		}
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), false); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("once more, of a member that is a cluster by itself: %v", err)
		}
	})
}

// Members that were waiting for readmission wait in vain once the survivor has been recovered.
func TestWipedMembersAreToldToJoinTheRecoveredCluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 1)
		v.StopAll()
		mustSucceed(t, os.RemoveAll(dir("b")), os.RemoveAll(dir("c")))
		v.Start("a")
		v.Start("b")
		v.Start("c")
		time.Sleep(5 * time.Second)
		v.StopAll()
		_, err := cluster.Recover(testcluster.Within(t, time.Hour), v.ConfigOf("a"), false)
		mustSucceed(t, err)
		wiped := []*cluster.Node{v.Start("b"), v.Start("c")}
		v.Peers = v.Peers[:1]
		v.Start("a")
		time.Sleep(10 * time.Second)
		for _, node := range wiped {
			why := fmt.Sprint(node.Status().NotReady)
			if !strings.Contains(why, `["a"] now belong to another cluster`) || !strings.Contains(why, `step 5 of "Recovering from quorum loss"`) {
				t.Errorf("%s is not ready because: %s", node.Status().ID, why)
			}
		}
	})
}

func TestSoleInitialMemberIsRecoveredUnderANewName(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	name := "first"
	testcluster.Run(t, 1, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg); cfg.Cluster = name }, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		if err := errors.Join(v.Join("d").PromoteMember(ctx, "d"), v.Nodes["a"].SetSettings(ctx, cluster.Settings{Depth: 7})); err != nil {
			t.Fatal(err)
		}
		v.Set("a", 1)
		want := v.Nodes["a"].Tree().Root().Value()
		v.Stop("d")
		v.Stop("a")
		name = "second"
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), false); err != nil {
			t.Fatal(err)
		}
		got, err := v.Start("a").Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if settings := v.Nodes["a"].Settings(); !got.Root().Value().Equal(want) || settings.Depth != 7 {
			t.Errorf("it has %v and %+v", got.Root().Value(), settings)
		}
	})
}

func TestExpiredCertificateMakesNoSecondClusterBesideALivingOne(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, expired := range map[string][]string{"its own": {"a"}, "those of the others": {"b", "c"}} {
		t.Run(name, func(t *testing.T) {
			useDirs, _ := scenarios.OnDisk(t)
			secure := withCertificates(t, expired)
			testcluster.Run(t, 3, func(cfg *cluster.Config) { useDirs(cfg); secure(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
				v.Set("a", 1)
				v.Stop("a")
				cfg := v.ConfigOf("a")
				time.Sleep(2 * time.Minute)
				if _, err := cluster.Recover(testcluster.Within(t, time.Minute), cfg, true); !errors.Is(err, cluster.ErrMajorityLives) {
					t.Errorf("beside two members that run: %v", err)
				}
			})
		})
	}
}

// withCertificates enables TLS. The certificates of the members in brief expire after a minute.
func withCertificates(t *testing.T, brief []string) func(*cluster.Config) {
	authority := sync.OnceValues(certs.NewAuthority) // in virtual time
	return func(cfg *cluster.Config) {
		issuer, err := authority()
		if err != nil {
			t.Fatal(err)
		}
		request := certs.Request{Name: certs.Member(cfg.ID)}
		if slices.Contains(brief, cfg.ID) {
			request.NotAfter = time.Now().Add(time.Minute)
		}
		root, rootErr := issuer.Pair()
		pair, pairErr := issuer.Issue(request)
		own, err := certs.ParseCredentials(pair, root.Certificate)
		if err := errors.Join(rootErr, pairErr, err); err != nil {
			t.Fatal(err)
		}
		cfg.Network = transport.TLS{Network: cfg.Network, Credentials: func() certs.Credentials { return own }}
	}
}

func TestRecoveredClusterContinuesItsBackups(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, _ := scenarios.OnDisk(t)
	archive := &backup.Archive{Store: backup.Dir(t.TempDir())}
	testcluster.Run(t, 3, func(cfg *cluster.Config) { tune(cfg); cfg.Backups.To = archive }, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		if _, err := v.Nodes["a"].Apply(ctx, cluster.Set(tree.Path{"x"}, 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for _, id := range []string{"a", "b", "c"} {
			v.Stop(id)
		}
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), false); err != nil {
			t.Fatal(err)
		}
		v.Peers = v.Peers[:1]
		node := v.Start("a")
		time.Sleep(time.Minute)
		if entries, err := archive.List(ctx); len(entries) != 2 || entries[0].Revision != node.Tree().Revision() {
			t.Errorf("the store has %v, %v; status: %+v", entries, err, node.Status().Backup)
		}
	})
}
