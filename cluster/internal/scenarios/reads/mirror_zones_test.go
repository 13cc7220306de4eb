package reads

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// inOwnZone names each member's zone after the member.
func inOwnZone(cfg *cluster.Config) { cfg.Zone = cfg.ID }

// openMirrorIn opens a mirror on the host "mirror".
func openMirrorIn(t *testing.T, c *clustertest.Cluster, zone string) *cluster.Node {
	t.Helper()
	cfg := scenarios.MirrorConfig(c, "mirror")
	cfg.Zone, cfg.Join = zone, []string{c.Leader() + ":7000"}
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

func movesOf(m *cluster.Node) float64 { return scenarios.MetricValue(m, "gstate_mirror_moves_total") }

func TestZonedMirrorStartsAndStaysInItsZone(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(3 * time.Second)
		mirrors := []*cluster.Node{openMirrorIn(t, c, "a"), openMirrorIn(t, c, "b"), openMirrorIn(t, c, "c")}
		c.Advance(scaleRebalance)
		for _, m := range mirrors {
			if s := m.Status(); s.Upstream != s.Zone || movesOf(m) > 0 {
				t.Errorf("the mirror in %s follows %s after %v moves", s.Zone, s.Upstream, movesOf(m))
			}
		}
		m, listed := mirrors[0], ""
		for _, member := range m.Members() {
			listed += member.Zone
		}
		for _, report := range m.Mirrors(t.Context()) {
			listed += fmt.Sprint(" ", report.Zone, "=", report.Member)
		}
		if listed != "abc a=a b=b c=c" {
			t.Errorf("zones of the members and mirrors: %s", listed)
		}
		for _, list := range []string{"a", cluster.NoLeaderZones} {
			if err := m.SetSettings(t.Context(), cluster.Settings{LeaderZones: list}); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("setting the leader zones to %s: %v", list, err)
			}
		}
	}, scenarios.AcceptMirrors, inOwnZone)
}

func TestZonedMirrorReturnsWithoutInterruption(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(3 * time.Second)
		home, presence := c.Followers()[0], tree.Path{"presence"}
		m := openMirrorIn(t, c, home)
		c.Kill(home)
		if _, err := m.Apply(t.Context(), cluster.Put(presence, 1), cluster.Ephemeral(presence, 3*time.Second)); err != nil {
			t.Fatal(err)
		}
		c.Restart(home)
		c.Lag(m.Status().Upstream, 50*time.Millisecond) // a write is always in flight
		expect := everyOrder(t, m)
		for began, atHome := time.Now(), 0; atHome < 5; {
			revision, err := m.Put(testcluster.Within(t, time.Second), scenarios.OrdersPath.Child("last"), time.Now().UnixNano())
			s := m.Status()
			if err != nil || !s.Ready || time.Since(began) > scaleRebalance {
				t.Fatalf("after %v: error %v, status %+v", time.Since(began), err, s)
			}
			if expect([]uint64{revision}); s.Upstream == home {
				atHome++
			}
		}
		c.Advance(5 * time.Second)
		if _, kept := m.Tree().Get(presence); !kept || sumOfMetric(c, "gstate_mirror_snapshots_total") > 0 {
			t.Errorf("ephemeral item kept: %t; %v snapshots", kept, sumOfMetric(c, "gstate_mirror_snapshots_total"))
		}
	}, scenarios.AcceptMirrors, inOwnZone)
}

func TestZonedMirrorDoesNotReturnToAWorseMember(t *testing.T) {
	for name, fault := range map[string]func(c *clustertest.Cluster, home string){
		"unreachable": func(c *clustertest.Cluster, home string) { c.Network().Cut(home, "mirror") },
		"no quorum":   func(c *clustertest.Cluster, home string) { c.Network().Cut(c.Leader(), home) },
		"ready but slow": func(c *clustertest.Cluster, home string) {
			c.Network().Delay(home, "mirror", 800*time.Millisecond) // the status arrives in time, but a read does not
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				home := c.Followers()[0]
				c.Network().Cut("mirror", home)
				m := openMirrorIn(t, c, home)
				fault(c, home)
				c.Network().Heal("mirror", home)
				if c.Advance(scaleRebalance); movesOf(m) > 0 || !m.Status().Ready {
					t.Errorf("%v moves, status %+v", movesOf(m), m.Status())
				}
			}, scenarios.AcceptMirrors, inOwnZone)
		})
	}
}

func TestZonedMirrorReturnsToAnUnstableMemberEverLessOften(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(3 * time.Second)
		home := c.Followers()[0]
		m := openMirrorIn(t, c, home)
		for range 84 { // 7 minutes, which is less than 30 s + 1 + 2 + 4 minutes
			c.Network().Reset("mirror", home)
			c.Advance(5 * time.Second)
		}
		if moves := movesOf(m); moves < 3 || moves > 7 {
			t.Errorf("%v moves", moves)
		}
	}, scenarios.AcceptMirrors, inOwnZone)
}

func TestZonedMirrorsReturnSpreadOut(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 5, func(t *testing.T, c *clustertest.Cluster) {
		if err := c.Node("a").TransferLeadership(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		c.Advance(3 * time.Second)
		mirrors := make([]*cluster.Node, tier.Pick(30, 100))
		for i := range mirrors {
			mirrors[i] = openMirrorIn(t, c, "west")
		}
		c.Network().Partition([]string{"mirror", "a", "d", "e"})
		c.Advance(10 * time.Second)
		c.Network().HealAll()
		away := len(mirrors)
		for range 70 {
			c.Advance(time.Second)
			counts := mirrorsByUpstream(mirrors)
			left := len(mirrors) - counts["b"] - counts["c"]
			if away-left > len(mirrors)/3 {
				t.Errorf("%d mirrors returned in one second", away-left)
			}
			away = left
		}
		if counts := mirrorsByUpstream(mirrors); away > 0 || min(counts["b"], counts["c"]) < len(mirrors)/10 {
			t.Errorf("the mirrors follow %v", counts)
		}
	}, scenarios.AcceptMirrors, scenarios.InZones("east west west east north"))
}
