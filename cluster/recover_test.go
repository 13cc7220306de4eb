package cluster_test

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
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
)

// onDisk gives the members of a virtual-time cluster real data directories.
func onDisk(t *testing.T) (tune func(*cluster.Config), dir func(id string) string) {
	root := t.TempDir()
	dir = func(id string) string { return filepath.Join(root, id) }
	return func(cfg *cluster.Config) {
		cfg.Tune, cfg.Dir = nil, dir(cfg.ID)
	}, dir
}

// configOf returns the configuration with which a member is opened.
func (v *virtual) configOf(id string) cluster.Config {
	cfg := cluster.Config{ID: id, Peers: v.peers, Network: v.net.Host(id), Logger: testLogger(v.t, id)}
	v.tune(&cfg)
	return cfg
}

func TestRecoverFromOneOfThreeMembers(t *testing.T) {
	tune, dir := onDisk(t)
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		ctx := within(t, time.Hour)
		for key, options := range map[string][]cluster.Op{
			"stays":    {cluster.Set(path("stays"), 1)},
			"leased":   {cluster.Set(path("leased"), 1), cluster.Expire(path("leased"), time.Hour)},
			"instance": {cluster.Set(path("instance"), 1), cluster.Ephemeral(path("instance"), time.Hour)},
		} {
			if _, err := v.nodes["a"].Apply(ctx, options...); err != nil {
				t.Fatal(key, err)
			}
		}
		v.converged()
		last := v.nodes["a"].Tree().Revision()
		v.stop("a")
		if _, err := cluster.Recover(ctx, v.configOf("a"), false); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("with two of three running: %v", err)
		}
		v.stop("b")
		if _, err := cluster.Recover(ctx, v.configOf("a"), true); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("with one that makes a majority with it: %v", err)
		}
		v.stop("c")
		before := contentsOf(t, dir("a"))
		plan, err := cluster.Recover(ctx, v.configOf("a"), true)
		if err != nil || !slices.Equal(plan.Silent, []string{"b", "c"}) || plan.Folder.Tree.Revision() < last || plan.Former != "" {
			t.Fatalf("the dry run says %+v, %v", plan, err)
		}
		if files, err := os.ReadDir(filepath.Dir(dir("a"))); err != nil || len(files) != 3 || !maps.Equal(contentsOf(t, dir("a")), before) {
			t.Errorf("the dry run has left %v, %v", files, err)
		}
		done, err := cluster.Recover(ctx, v.configOf("a"), false)
		if err != nil || done.Former != dir("a")+".former" {
			t.Fatalf("recovered %+v, %v", done, err)
		}

		all := v.peers
		v.peers = all[:1]
		node := v.start("a")
		v.peers = all
		if err := node.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
		now := node.Tree()
		if got := now.Root().Value().String(); got != `{"leased":1,"stays":1}` || now.Revision() <= last {
			t.Errorf("revision %d after %d has %s", now.Revision(), last, got)
		}
		if left, ok := node.Lease(path("leased")); !ok || left > time.Hour {
			t.Errorf("the lease has %v left", left)
		}
		stays, _ := now.Get(path("stays"))
		expectSkipped(t, node, 0, stays.Created())
		expectSkipped(t, node, last, stays.Created())
		expectSkipped(t, node, stays.Created()-1, stays.Created())
		if oldest := node.Status().Remembered; oldest != stays.Created() {
			t.Errorf("the oldest revision is %d, want %d", oldest, stays.Created())
		}
		if _, err := node.Set(ctx, path("new"), 1); err != nil {
			t.Fatal(err)
		}
		v.oldMembersDoNoHarm(node)
	})
}

// oldMembersDoNoHarm restarts the other members of the old cluster. They form a quorum and resume
// that cluster, but must not affect the new one.
func (v *virtual) oldMembersDoNoHarm(node *cluster.Node) {
	t, ctx := v.t, within(v.t, time.Hour)
	term := node.Status().Term
	for _, id := range []string{"b", "c"} {
		old := v.start(id)
		time.Sleep(time.Minute)
		if _, ok := old.Tree().Get(path("new")); ok {
			t.Errorf("%s has a write of the new cluster", id)
		}
	}
	if _, err := v.nodes["b"].Set(ctx, path("old"), 1); err != nil {
		t.Error("two of the former three do not go on:", err)
	}
	if _, ok := node.Tree().Get(path("old")); ok || node.Status().Role != cluster.RoleLeader || node.Status().Term != term {
		t.Errorf("the new cluster was disturbed: %+v", node.Status())
	}
	v.stop("b")
	v.stop("c")
}

// A member that has joined has no peer list, so the voters and their addresses come from its log.
func TestMemberThatHasJoinedBecomesTheClusterThatIsLeft(t *testing.T) {
	tune, _ := onDisk(t)
	inVirtualTime(t, 2, func(cfg *cluster.Config) { tune(cfg); withToken(cfg) }, func(t *testing.T, v *virtual) {
		ctx := within(t, time.Hour)
		if err := v.join("d").PromoteMember(ctx, "d"); err != nil {
			t.Fatal(err)
		}
		v.set("d", 1)
		v.stop("d")
		joined := v.configOf("d")
		joined.Peers, joined.Join, joined.Advertise = nil, []string{"a:7000"}, "d:7000"
		if _, err := cluster.Recover(ctx, joined, false); !errors.Is(err, cluster.ErrMajorityLives) {
			t.Errorf("with two of three running: %v", err)
		}
		v.stopAll()
		done, err := cluster.Recover(ctx, joined, false)
		if err != nil || !slices.Equal(done.Silent, []string{"a", "b"}) {
			t.Fatalf("recovered %+v, %v", done, err)
		}
		v.peers = []cluster.Peer{{ID: "d", Address: "d:7000"}}
		v.start("d")
		v.set("d", 2)
		if reported := suffrage(v.nodes["d"]); reported != "d*" {
			t.Errorf("the members are %s", reported)
		}
	})
}

// A recovery that is interrupted between its steps can be repeated.
func TestInterruptedRecoveryIsRepeated(t *testing.T) {
	tune, dir := onDisk(t)
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		ctx := within(t, time.Hour)
		if _, err := v.nodes["a"].Set(ctx, path("x"), 1); err != nil {
			t.Fatal(err)
		}
		v.stopAll()
		for _, leave := range []func() error{
			func() error { return os.Mkdir(dir("a")+".recovering", 0o700) },
			func() error { return os.Rename(dir("a"), dir("a")+".former") },
		} {
			if err := leave(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := cluster.Recover(ctx, v.configOf("a"), false); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Recover(ctx, v.configOf("b"), false); err != nil {
			t.Error("another one:", err)
		}
		if _, err := cluster.Recover(ctx, v.configOf("a"), false); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("once more, of a member that is a cluster by itself: %v", err)
		}
	})
}

// Members that were waiting for readmission wait in vain once the survivor has been recovered.
func TestWipedMembersAreToldToJoinTheRecoveredCluster(t *testing.T) {
	tune, dir := onDisk(t)
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		v.set("a", 1)
		v.stopAll()
		mustSucceed(t, os.RemoveAll(dir("b")), os.RemoveAll(dir("c")))
		v.start("a")
		v.start("b")
		v.start("c")
		time.Sleep(5 * time.Second)
		v.stopAll()
		_, err := cluster.Recover(within(t, time.Hour), v.configOf("a"), false)
		mustSucceed(t, err)
		wiped := []*cluster.Node{v.start("b"), v.start("c")}
		v.peers = v.peers[:1]
		v.start("a")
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
	tune, _ := onDisk(t)
	name := "first"
	inVirtualTime(t, 1, func(cfg *cluster.Config) { tune(cfg); withToken(cfg); cfg.Cluster = name }, func(t *testing.T, v *virtual) {
		ctx := within(t, time.Hour)
		if err := errors.Join(v.join("d").PromoteMember(ctx, "d"), v.nodes["a"].SetSettings(ctx, cluster.Settings{Depth: 7})); err != nil {
			t.Fatal(err)
		}
		v.set("a", 1)
		want := v.nodes["a"].Tree().Root().Value()
		v.stop("d")
		v.stop("a")
		name = "second"
		if _, err := cluster.Recover(ctx, v.configOf("a"), false); err != nil {
			t.Fatal(err)
		}
		got, err := v.start("a").Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if settings := v.nodes["a"].Settings(); !got.Root().Value().Equal(want) || settings.Depth != 7 {
			t.Errorf("it has %v and %+v", got.Root().Value(), settings)
		}
	})
}

func TestExpiredCertificateMakesNoSecondClusterBesideALivingOne(t *testing.T) {
	for name, expired := range map[string][]string{"its own": {"a"}, "those of the others": {"b", "c"}} {
		t.Run(name, func(t *testing.T) {
			useDirs, _ := onDisk(t)
			secure := withCertificates(t, expired)
			inVirtualTime(t, 3, func(cfg *cluster.Config) { useDirs(cfg); secure(cfg) }, func(t *testing.T, v *virtual) {
				v.set("a", 1)
				v.stop("a")
				cfg := v.configOf("a")
				time.Sleep(2 * time.Minute)
				if _, err := cluster.Recover(within(t, time.Minute), cfg, true); !errors.Is(err, cluster.ErrMajorityLives) {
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
	tune, _ := onDisk(t)
	archive := &backup.Archive{Store: backup.Dir(t.TempDir())}
	inVirtualTime(t, 3, func(cfg *cluster.Config) { tune(cfg); cfg.Backups.To = archive }, func(t *testing.T, v *virtual) {
		ctx := within(t, time.Hour)
		if _, err := v.nodes["a"].Apply(ctx, cluster.Set(path("x"), 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for _, id := range []string{"a", "b", "c"} {
			v.stop(id)
		}
		if _, err := cluster.Recover(ctx, v.configOf("a"), false); err != nil {
			t.Fatal(err)
		}
		v.peers = v.peers[:1]
		node := v.start("a")
		time.Sleep(time.Minute)
		if entries, err := archive.List(ctx); len(entries) != 2 || entries[0].Revision != node.Tree().Revision() {
			t.Errorf("the store has %v, %v; status: %+v", entries, err, node.Status().Backup)
		}
	})
}
