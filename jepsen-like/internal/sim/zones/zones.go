package zones

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/liveness"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// Kind is the kind of run whose nodes are in three zones, which fail one at a time.
const Kind = "zones"

const (
	// longestZones limits the time in which faults begin. The last fault and the recovery take longer.
	longestZones = 2 * time.Minute
	// zonesSlowdown keeps the load light, because the policies under test take minutes.
	zonesSlowdown = 4
)

var zoneNames = []string{"east", "north", "west"}

// AddTo adds the kind as one that only a flag selects, so that other seeds keep their runs.
func AddTo(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, Kind), append(m.Named, Kind)
	m.Longest[Kind] = longestZones
	for _, fault := range zoneFaults {
		m.Faults[Kind] = append(m.Faults[Kind], fault.name)
	}
}

// layout is the configuration of a run with zones.
type layout struct {
	// voters is the number of initial members. The other members join as spares.
	voters int
	// memberZones holds the zones of a, b and so on. They always allow an even spread.
	memberZones  []string
	leaderZones  []string
	replaceAfter time.Duration
}

func drawLayout(run swarm.Run) layout {
	random := rand.New(rand.NewPCG(run.Seed, 7))
	l := layout{voters: run.Nodes}
	for i := range l.voters {
		l.memberZones = append(l.memberZones, zoneNames[i%len(zoneNames)])
	}
	for range 1 + random.IntN(3) {
		l.memberZones = append(l.memberZones, zoneNames[random.IntN(len(zoneNames))])
	}
	if random.IntN(2) == 0 {
		slices.Sort(l.memberZones) // crowds the initial members into the first zones
	}
	for _, i := range random.Perm(len(zoneNames))[:random.IntN(len(zoneNames)+1)] {
		l.leaderZones = append(l.leaderZones, zoneNames[i])
	}
	l.replaceAfter = []time.Duration{5 * time.Second, 20 * time.Second, cluster.DefaultReplaceAfter}[random.IntN(3)]
	return l
}

// bestZone returns the zone that should have the leader, or "".
func (l layout) bestZone() string { return cmp.Or(l.leaderZones...) }

// zoned is a run of Kind. The probes of a liveness run require service outside the failing zone.
type zoned struct {
	*liveness.Scenario
	layout
	// failing is the zone of the current fault, until its nodes are ready again, or nil.
	failing atomic.Pointer[string]
	// setbacks counts how often the best zone has lost the leadership.
	setbacks atomic.Int64
	// bestLeads reports whether the last sampled leader was in the best zone.
	bestLeads atomic.Bool
}

// Play performs a run of Kind, in which -nodes is the number of voters.
func Play(t *testing.T, s *world.Simulation) {
	z := &zoned{Scenario: &liveness.Scenario{Slowdown: zonesSlowdown}, layout: drawLayout(s.Run)}
	z.Required = z.isOutsideFault
	run := s.Run
	run.Nodes, run.Heartbeat = len(z.memberZones), cmp.Or(run.Heartbeat, cluster.DefaultHeartbeatTimeout)
	z.PlayProbed(t, s, run, z.configure, z.play)
}

func (z *zoned) configure(cfg *cluster.Config) {
	if cfg.Zone = z.zoneOf(cfg.ID); !z.IsMirror(cfg.ID) {
		cfg.ReplaceAfter = z.replaceAfter
	}
}

// zoneOf returns the zone that the harness has given a node. No check relies on the zones that nodes report.
func (z *zoned) zoneOf(id string) string {
	if i := slices.Index(z.MirrorIDs, id); i >= 0 {
		return zoneNames[i%len(zoneNames)]
	}
	return z.memberZones[id[0]-'a']
}

// within returns those of the nodes that are in zone.
func (z *zoned) within(zone string, ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return z.zoneOf(id) != zone })
}

func (z *zoned) isOutsideFault(id string) bool {
	zone := z.failing.Load()
	return zone == nil || *zone != z.zoneOf(id)
}

// play starts the nodes, probes the mirrors and one member of each zone during the faults, and then
// compares the nodes' states.
func (z *zoned) play(ctx context.Context) error {
	z.Record("%d voters, members in %v, leader zones %v, ReplaceAfter %v", z.voters, z.memberZones, z.leaderZones, z.replaceAfter)
	z.SetInitial(z.IDs()[:z.voters])
	if err := z.Prepare(ctx); err != nil || len(z.Findings()) > 0 {
		return err
	}
	if err := z.setLeaderZones(ctx); err != nil {
		return fmt.Errorf("setting the leader zones: %w", err)
	}
	probed := slices.Clone(z.MirrorIDs)
	for _, zone := range zoneNames {
		members := z.within(zone, z.IDs())
		probed = append(probed, members[z.Random.IntN(len(members))])
	}
	probing, stop := context.WithCancel(ctx)
	var probes sync.WaitGroup
	for i, id := range probed {
		z.StartProbe(probing, &probes, id, i)
	}
	probes.Go(func() { z.observe(probing) })
	err := z.failZones()
	stop()
	if probes.Wait(); err == nil {
		z.checkOutages()
		z.ReadEnds()
	}
	return err
}

// setLeaderZones stores the setting, if the run has one.
func (z *zoned) setLeaderZones(ctx context.Context) error {
	if len(z.leaderZones) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return z.Node("a").SetSettings(ctx, cluster.Settings{LeaderZones: strings.Join(z.leaderZones, ",")})
}
