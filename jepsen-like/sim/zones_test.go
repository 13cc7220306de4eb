package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/swarm"
)

// zonesKind is the kind of run whose nodes are in three zones, which fail one at a time.
const zonesKind = "zones"

const (
	// longestZones limits the time in which faults begin. The last fault and the recovery take longer.
	longestZones = 2 * time.Minute
	// zonesSlowdown keeps the load light, because the policies under test take minutes.
	zonesSlowdown = 4
)

var zoneNames = []string{"east", "north", "west"}

// addZones adds the kind as one that only a flag selects, so that other seeds keep their runs.
func addZones(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, zonesKind), append(m.Named, zonesKind)
	m.Longest[zonesKind] = longestZones
	for _, fault := range zoneFaults {
		m.Faults[zonesKind] = append(m.Faults[zonesKind], fault.name)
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

// zoned is a run of zonesKind. The probes of a liveness run require service outside the failing zone.
type zoned struct {
	*liveness
	layout
	// failing is the zone of the current fault, until its nodes are ready again, or nil.
	failing atomic.Pointer[string]
	// setbacks counts how often the best zone has lost the leadership.
	setbacks atomic.Int64
}

// playZones performs a run of zonesKind, in which -nodes is the number of voters.
func (s *simulation) playZones(t *testing.T) {
	z := &zoned{liveness: &liveness{slowdown: zonesSlowdown}, layout: drawLayout(s.run)}
	z.required = z.isOutsideFault
	run := s.run
	run.Nodes, run.Heartbeat = len(z.memberZones), cmp.Or(run.Heartbeat, cluster.DefaultHeartbeatTimeout)
	s.playProbed(t, z.liveness, run, z.configure, z.play)
}

func (z *zoned) configure(cfg *cluster.Config) {
	if cfg.Zone = z.zoneOf(cfg.ID); !z.isMirror(cfg.ID) {
		cfg.ReplaceAfter = z.replaceAfter
	}
}

// zoneOf returns the zone that the harness has given a node. No check relies on the zones that nodes report.
func (z *zoned) zoneOf(id string) string {
	if i := slices.Index(z.mirrors, id); i >= 0 {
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
	z.record("%d voters, members in %v, leader zones %v, ReplaceAfter %v", z.voters, z.memberZones, z.leaderZones, z.replaceAfter)
	z.setInitial(z.IDs()[:z.voters])
	if err := z.prepare(ctx); err != nil || len(z.findings()) > 0 {
		return err
	}
	if err := z.setLeaderZones(ctx); err != nil {
		return fmt.Errorf("setting the leader zones: %w", err)
	}
	probed := slices.Clone(z.mirrors)
	for _, zone := range zoneNames {
		members := z.within(zone, z.IDs())
		probed = append(probed, members[z.random.IntN(len(members))])
	}
	probing, stop := context.WithCancel(ctx)
	var probes sync.WaitGroup
	for i, id := range probed {
		newProbe(z.liveness, id, i).start(probing, &probes)
	}
	probes.Go(func() { z.observe(probing) })
	err := z.failZones()
	stop()
	if probes.Wait(); err == nil {
		z.checkOutages()
		z.readEnds()
	}
	return err
}

// setLeaderZones stores the setting as soon as the new cluster has reached the feature level for it.
func (z *zoned) setLeaderZones(ctx context.Context) error {
	if len(z.leaderZones) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := z.node("a").SetSettings(ctx, cluster.Settings{LeaderZones: strings.Join(z.leaderZones, ",")})
		if !errors.Is(err, cluster.ErrLevel) || !pause(ctx, time.Second) {
			return err
		}
	}
}
