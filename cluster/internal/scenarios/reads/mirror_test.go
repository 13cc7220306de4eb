package reads

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// sumOfMetric adds up a metric over all members.
func sumOfMetric(c *clustertest.Cluster, name string) (sum float64) {
	for _, id := range c.IDs() {
		sum += scenarios.MetricValue(c.Node(id), name)
	}
	return sum
}

// everyOrder watches each change of the orders, and returns a function that checks the next ones.
func everyOrder(t *testing.T, node *cluster.Node) (expect func(revisions []uint64)) {
	events := make(chan cluster.Event, 100)
	go func() {
		for event := range node.Watch(testcluster.Within(t, 10*time.Minute), tree.Subtree(scenarios.OrdersPath), cluster.EveryChange()) {
			events <- event
		}
	}()
	<-events
	return func(revisions []uint64) {
		t.Helper()
		for _, revision := range revisions {
			if event := <-events; event.Revision != revision || event.Reset {
				t.Fatalf("the watch has revision %d (reset: %t), want %d", event.Revision, event.Reset, revision)
			}
		}
	}
}

func TestMirrorHasTheStateAndTheAPIOfAMember(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, member := t.Context(), c.Node("a")
		before, orders := scenarios.WriteOrders(t, member)
		cfg := scenarios.MirrorConfig(c, "mirror")
		cfg.ID = c.Leader() // an ID need not be unique
		cfg.MemoryBudget = cluster.MinMemoryBudget
		m, err := cluster.Open(ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		if s := m.Status(); !s.Ready || s.Role != cluster.RoleMirror || s.Leader != c.Leader() || s.Upstream == s.Leader || s.Digest != member.Tree().Digest() {
			t.Errorf("status %+v", s)
		}
		scenarios.ExpectOrders(t, m, before, orders) // from before the mirror started

		presence := tree.Path{"presence"}
		if _, err := m.Apply(ctx, cluster.Put(presence, 1), cluster.Ephemeral(presence, 3*time.Second)); err != nil {
			t.Fatal(err)
		}
		if _, err := m.Insert(ctx, presence, 2); !errors.Is(err, cluster.ErrExists) {
			t.Errorf("a stale write: %v", err)
		}
		c.Advance(time.Minute)
		if now, err := m.Read(ctx); err != nil || now.Revision() != orders[4]+1 {
			t.Errorf("the ephemeral item has not stayed: %v", err)
		}
		if members := m.Members(); len(members) != 3 || slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Self }) {
			t.Errorf("members %+v", members)
		}
		for _, report := range m.Survey(ctx) {
			if report.Err != nil || !report.Ready {
				t.Errorf("survey: %+v", report)
			}
		}
		if list := member.Mirrors(ctx); len(list) != 1 || list[0].Member != m.Status().Upstream || list[0].Revision != orders[4]+1 || list[0].Behind > 0 {
			t.Errorf("mirrors %+v", list)
		}
		if m.Memory().Limit >= member.Memory().Limit {
			t.Errorf("the small mirror reports %+v, and the member %+v", m.Memory(), member.Memory())
		}
		if m.Settings() != member.Settings() || len(m.Metrics()) != len(member.Metrics()) {
			t.Errorf("settings %+v, and %d metrics", m.Settings(), len(m.Metrics()))
		}
		if err := m.Leave(ctx); err != nil {
			t.Fatal(err)
		}
		if _, left := c.Converged().Get(presence); left || len(member.Mirrors(ctx)) > 0 {
			t.Error("the closed mirror has left something behind")
		}
	}, scenarios.AcceptMirrors)
}

func TestReadOnAMirrorIsLinearizable(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m := scenarios.OpenMirrorOn(t, c, "mirror")
		c.Lag(m.Status().Upstream, 200*time.Millisecond)
		_, revisions := scenarios.WriteOrders(t, c.Node(c.Leader()))
		if m.Tree().Revision() >= revisions[4] {
			t.Fatal("the mirror does not lag")
		}
		if now, err := m.Read(t.Context()); err != nil || now.Revision() != revisions[4] {
			t.Errorf("read %v, %v", now, err)
		}
	}, scenarios.AcceptMirrors)
}

func TestMirrorMovesWithoutGapsAndWritesOnce(t *testing.T) {
	for name, fault := range map[string]func(c *clustertest.Cluster, id string){
		"kill": (*clustertest.Cluster).Kill, "pause": (*clustertest.Cluster).Pause,
		"no quorum": func(c *clustertest.Cluster, id string) { // the mirror still reaches all members
			for _, other := range c.IDs() {
				c.Network().Cut(id, other)
				c.Network().Cut(other, id)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				m, leader, counter := scenarios.OpenMirrorOn(t, c, "mirror"), c.Node(c.Leader()), tree.Path{"counter"}
				first, expect := m.Status().Upstream, everyOrder(t, m)
				var writers sync.WaitGroup
				for range 20 {
					writers.Go(func() {
						for range 5 {
							if _, err := m.Apply(t.Context(), cluster.Add(counter, 1)); err != nil {
								t.Error(err)
							}
						}
					})
				}
				time.Sleep(5 * time.Millisecond)
				fault(c, first)
				_, revisions := scenarios.WriteOrders(t, leader)
				expect(revisions)
				writers.Wait()
				if count, _ := m.Tree().Get(counter); count.Value().Int() != 100 || m.Status().Upstream == first {
					t.Errorf("the counter is %v, and the mirror follows %s", count.Value(), m.Status().Upstream)
				}
			}, scenarios.AcceptMirrors)
		})
	}
}

func TestMirrorDoesNotCallItselfAMemberInItsLog(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		var log strings.Builder
		cfg := scenarios.MirrorConfig(c, "mirror")
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		m, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if m.Close(); !strings.Contains(log.String(), "mirror stopped") || strings.Contains(log.String(), "member stopped") {
			t.Error(log.String())
		}
	}, scenarios.AcceptMirrors)
}

func TestMirrorSoonLeavesTheLeader(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		for _, id := range c.Followers() {
			c.Network().Cut("mirror", id)
		}
		cfg := scenarios.MirrorConfig(c, "mirror")
		cfg.Join = []string{c.Leader() + ":7000"}
		m, err := cluster.Open(t.Context(), cfg)
		if err != nil || m.Status().Upstream != c.Leader() {
			t.Fatal(err)
		}
		defer m.Close()
		c.Network().Partition()
		if c.Advance(3 * time.Second); m.Status().Upstream == c.Leader() || !m.Status().Ready {
			t.Errorf("status %+v", m.Status())
		}
	}, scenarios.AcceptMirrors)
}

func TestMirrorDoesNotGoBackToALaggingMember(t *testing.T) {
	clustertest.Run(t, 5, func(t *testing.T, c *clustertest.Cluster) {
		m, leader := scenarios.OpenMirrorOn(t, c, "mirror"), c.Leader()
		first, expect := m.Status().Upstream, everyOrder(t, m)
		for _, id := range c.Followers() {
			if id != first {
				c.Lag(id, 80*time.Millisecond) // even an RPC on a new connection fits in the leader's lease
			}
		}
		_, revisions := scenarios.WriteOrders(t, c.Node(leader))
		expect(revisions)
		c.Kill(first)
		for range 200 {
			if time.Sleep(10 * time.Millisecond); m.Tree().Revision() != revisions[4] {
				t.Fatalf("the mirror is at revision %d", m.Tree().Revision())
			}
		}
		revision, err := m.Put(t.Context(), scenarios.OrdersPath.Child("last"), 1)
		if expect([]uint64{revision}); err != nil {
			t.Fatal(err)
		}
	}, scenarios.AcceptMirrors)
}

func TestCutOffMirrorIsStaleAndThenCatchesUp(t *testing.T) {
	for _, reloads := range []bool{false, true} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			m := scenarios.OpenMirrorOn(t, c, "mirror")
			expect := everyOrder(t, m)
			c.Network().Partition([]string{"mirror"}, c.IDs())
			c.Advance(time.Minute) // the member gives the mirror up
			_, revisions := scenarios.WriteOrders(t, c.Node("a"))
			c.Advance(5 * time.Second)
			s := m.Status()
			if s.Ready || s.Upstream != "" || s.Staleness < time.Minute || !errors.Is(s.NotReady, cluster.ErrNoLeader) || !strings.Contains(s.NotReady.Error(), "1m") {
				t.Errorf("status %+v", s)
			}
			if _, err := m.ReadLocal(); err != nil || sumOfMetric(c, "gstate_mirrors") > 0 {
				t.Errorf("local read: %v; the members have %v mirrors", err, sumOfMetric(c, "gstate_mirrors"))
			}
			if _, err := m.Put(t.Context(), scenarios.OrdersPath, 1); !errors.Is(err, cluster.ErrNoLeader) {
				t.Errorf("write: %v", err)
			}
			c.Network().Partition()
			expect(revisions)
			c.Advance(2 * time.Second)
			if s, sent := m.Status(), sumOfMetric(c, "gstate_mirror_snapshots_total"); !s.Ready || s.Staleness > 0 || (sent > 1) != reloads {
				t.Errorf("%v snapshots, status %+v", sent, s)
			}
		}, scenarios.AcceptMirrors, func(cfg *cluster.Config) {
			if reloads {
				scenarios.QuickSnapshots(cfg)
			}
		})
	}
}

func TestMirrorCannotChangeTheMembership(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m, ctx := scenarios.OpenMirrorOn(t, c, "mirror"), t.Context()
		for i, err := range []error{
			m.AddMember(ctx, cluster.Peer{ID: "d", Address: "d:7000"}), m.RemoveMember(ctx, "a"), m.PromoteMember(ctx, "a"), m.DemoteMember(ctx, "a"),
			m.ReplaceMember(ctx, "a", "b"), m.TransferLeadership(ctx, "a"), m.SetSettings(ctx, cluster.Settings{Voters: 5}),
		} {
			if !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		_, err := cluster.Open(ctx, cluster.Config{
			ID: "d", Dir: t.TempDir(), Advertise: "d:7000", Join: []string{"a:7000"}, JoinToken: scenarios.MirrorToken, Network: c.Network().Host("d"),
		})
		if !errors.Is(err, cluster.ErrJoinDenied) {
			t.Errorf("joining with the mirror token: %v", err)
		}
	}, scenarios.AcceptMirrors, func(cfg *cluster.Config) { cfg.JoinToken = "for members" })
}

func TestOpenOfAMirrorNamesTheProblem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for _, test := range []struct {
			change func(*cluster.Config)
			want   error
			text   string
		}{
			{func(cfg *cluster.Config) { cfg.Dir = "data" }, cluster.ErrInvalid, "Dir conflicts with Mirror"},
			{func(cfg *cluster.Config) { cfg.Dev = true }, cluster.ErrInvalid, "Dev conflicts with Mirror"},
			{func(cfg *cluster.Config) { cfg.Join = nil }, cluster.ErrInvalid, "address of a member"},
			{func(cfg *cluster.Config) { cfg.Join = []string{"a=a:7000"} }, cluster.ErrInvalid, "leave out the ID"},
			{func(cfg *cluster.Config) { cfg.MirrorToken = "" }, cluster.ErrInvalid, "MirrorToken"},
			{func(cfg *cluster.Config) { cfg.MirrorToken = "wrong" }, cluster.ErrJoinDenied, "token"},
			{func(cfg *cluster.Config) { cfg.Cluster = "other" }, cluster.ErrJoinDenied, `"other"`},
			{func(cfg *cluster.Config) { cfg.Join = []string{"a:1"} }, context.DeadlineExceeded, "a:1"},
		} {
			cfg := scenarios.MirrorConfig(c, "mirror")
			test.change(&cfg)
			if _, err := cluster.Open(testcluster.Within(t, 10*time.Second), cfg); !errors.Is(err, test.want) || !strings.Contains(fmt.Sprint(err), test.text) {
				t.Errorf("got %v, want %v with %q", err, test.want, test.text)
			}
		}
	}, scenarios.AcceptMirrors)
}

func TestMirrorFollowsARestore(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		m := scenarios.OpenMirrorOn(t, c, "mirror")
		scenarios.WriteOrders(t, m)
		var file bytes.Buffer
		if _, err := m.BackupLocal(t.Context(), &file); err != nil {
			t.Fatal(err)
		}
		backup, err := cluster.ReadBackup(&file)
		if err == nil {
			_, err = m.Remove(t.Context(), scenarios.OrdersPath)
		}
		if err == nil {
			_, err = m.Restore(t.Context(), backup, nil)
		}
		if orders, _ := m.Tree().Get(scenarios.OrdersPath); err != nil || orders.Len() != 5 || m.Tree().Digest() != c.Converged().Digest() {
			t.Errorf("%d orders, %v", orders.Len(), err)
		}
	}, scenarios.AcceptMirrors)
}

func TestMirrorStopsWhenItsClusterIsReplaced(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		m := scenarios.OpenMirrorOn(t, c, "mirror")
		scenarios.WriteOrders(t, m)
		c.Node("a").Close()
		fresh, err := cluster.Open(t.Context(), cluster.Config{
			ID: "a", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}, MirrorToken: scenarios.MirrorToken, Network: c.Network().Host("a"),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer fresh.Close()
		if <-m.Done(); !errors.Is(m.Err(), cluster.ErrWrongIdentity) || m.Tree().Revision() != 5 {
			t.Errorf("stopped at revision %d with %v", m.Tree().Revision(), m.Err())
		}
	}, scenarios.AcceptMirrors)
}

func TestOlderMirrorHoldsBackTheFeatureLevel(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		c.Node("a").Close()
		open := func(cfg cluster.Config, known protocol.Level) *cluster.Node {
			t.Helper()
			node, err := testcluster.OpenRelease(t.Context(), cfg, known)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { node.Close() })
			return node
		}
		peers, dir := []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}, t.TempDir()
		members := make(map[string]*cluster.Node)
		start := func(id string, known protocol.Level) {
			members[id] = open(cluster.Config{ID: id, Dir: dir + "/" + id, Peers: peers, MirrorToken: scenarios.MirrorToken, Network: c.Network().Host(id)}, known)
		}
		for _, peer := range peers {
			start(peer.ID, protocol.KnownLevel-1)
		}
		old := open(scenarios.MirrorConfig(c, "old"), protocol.KnownLevel-1)
		for _, peer := range peers {
			time.Sleep(5 * time.Second)
			members[peer.ID].Close()
			time.Sleep(3 * time.Second)
			start(peer.ID, protocol.KnownLevel)
		}
		time.Sleep(3 * time.Minute) // the mirror moves at least once
		if s := old.Status(); !s.Ready || s.Level != uint64(protocol.KnownLevel-1) {
			t.Fatalf("after the members' upgrade: %+v", s)
		}
		old.Close()
		time.Sleep(5 * time.Second)
		if _, err := testcluster.OpenRelease(t.Context(), scenarios.MirrorConfig(c, "old"), protocol.KnownLevel-1); !errors.Is(err, cluster.ErrVersion) {
			t.Errorf("an older mirror starts after the raise: %v", err)
		}
	})
}
