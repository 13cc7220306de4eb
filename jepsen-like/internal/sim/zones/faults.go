package zones

import (
	"errors"
	"slices"
	"time"
)

// zoneFault is a failure of one zone.
type zoneFault struct {
	name string
	// inject returns when the fault has been healed.
	inject func(z *zoned, zone string) error
	// elections bounds the leader changes from the start of the fault to the start of the next.
	elections int
}

// One failure explains three leader changes: the election, a move to the next best zone, and the return.
// The trap is two failures with one return. A zone that never stays up for 40 s loses the leadership
// twice, and may first have to receive it. Each bound allows one change more than that.
var zoneFaults = []zoneFault{
	{"zone-loss", func(z *zoned, zone string) error { return z.killZone(zone, z.seconds(20, 45)) }, 4},
	{"zone-partition", func(z *zoned, zone string) error { return z.cutZone(zone, z.seconds(20, 45)) }, 4},
	{"zone-flapping", func(z *zoned, zone string) error { return z.flap(zone, 10, 1, 4) }, 8},
	{"zone-slow-flapping", func(z *zoned, zone string) error { return z.flap(zone, 6, 22, 30) }, 8},
	{"zone-replacement", (*zoned).killVoterThenReplacement, 6},
}

// failZones injects one fault after another until the run's time is over, or a guarantee is violated.
func (z *zoned) failZones() error {
	faults := slices.DeleteFunc(slices.Clone(zoneFaults), func(fault zoneFault) bool { return !z.Has(fault.name) })
	checkElections := z.limitElections("the start", len(z.leaderZones))
	for end := z.Clock() + z.Run.Virtual; z.Clock() < end && len(faults) > 0 && len(z.Findings()) == 0; {
		fault, zone := faults[z.Random.IntN(len(faults))], z.awaitTarget()
		if checkElections(); len(z.Findings()) > 0 {
			return nil
		}
		checkElections = z.limitElections(fault.name, fault.elections)
		z.Record("%s %s, with %v", fault.name, zone, z.view())
		z.failing.Store(&zone)
		if err := fault.inject(z, zone); err != nil {
			return err
		}
		z.Record("healed, with %v", z.view())
		z.AwaitAllReady()
		z.failing.Store(nil)
	}
	z.checkSettles()
	checkElections()
	return nil
}

// awaitTarget waits until the cluster must survive the loss of a zone, and returns that zone. Usually the
// voters are then spread. But a zone that the quorum does not need may also fail in the middle of an exchange.
func (z *zoned) awaitTarget() string {
	zone, voters := zoneNames[z.Random.IntN(len(zoneNames))], z.view().voters
	if z.Random.IntN(3) == 0 && len(voters) == z.voters && 2*len(z.within(zone, voters)) < len(voters) {
		z.poll(stepPeriod, spreadMax, func(v leaderView) bool { return len(v.voters) > z.voters || z.isSpread(v) })
		return zone
	}
	if z.await(spreadGuarantee, spreadMax, z.isSpread); z.setbacks.Load() < 2 {
		z.awaitBestZone()
	}
	time.Sleep(z.seconds(0, 3))
	if leader := z.view().leader; leader != "" && z.Random.IntN(2) == 0 {
		return z.zoneOf(leader)
	}
	return zone
}

func (z *zoned) seconds(least, most int) time.Duration {
	return time.Duration(1000*least+z.Random.IntN(1000*(most-least))) * time.Millisecond
}

// killZone kills all nodes of a zone, and restarts them after d.
func (z *zoned) killZone(zone string, d time.Duration) error {
	z.sampleLeader()
	ids := z.within(zone, z.NodeIDs())
	err := z.Each(ids, z.Kill)
	time.Sleep(d)
	return errors.Join(err, z.Each(ids, z.Start))
}

// cutZone separates a zone from the others for d. Its nodes still reach each other.
func (z *zoned) cutZone(zone string, d time.Duration) error {
	z.sampleLeader()
	across := func(change func(from, to string)) {
		for _, from := range z.NodeIDs() {
			for _, to := range z.NodeIDs() {
				if (z.zoneOf(from) == zone) != (z.zoneOf(to) == zone) {
					change(from, to)
				}
			}
		}
	}
	across(z.Net.Cut)
	time.Sleep(d)
	across(z.Net.Heal)
	return nil
}

// flap kills or separates a zone several times, and leaves it up for leastUp to mostUp seconds in between.
func (z *zoned) flap(zone string, times, leastUp, mostUp int) error {
	fail := z.cutZone
	if z.Random.IntN(2) == 0 {
		fail = z.killZone
	}
	for i := 1; ; i++ {
		if err := fail(zone, z.seconds(1, 7)); err != nil || i == times {
			return err
		}
		time.Sleep(z.seconds(leastUp, mostUp))
	}
}

// killVoterThenReplacement kills a voter, and then the rest of its zone at the first or second step of the
// replacement. If a spare got its vote while the dead voter still had one, that would lose the quorum.
func (z *zoned) killVoterThenReplacement(zone string) error {
	z.sampleLeader()
	before, atFirstStep := z.view().voters, z.Random.IntN(2) == 0
	if voters := z.within(zone, before); len(voters) > 0 {
		if err := z.Kill(voters[z.Random.IntN(len(voters))]); err != nil {
			return err
		}
	}
	z.poll(stepPeriod, 30*time.Second, func(v leaderView) bool {
		promoted := slices.ContainsFunc(v.voters, func(id string) bool { return !slices.Contains(before, id) })
		return promoted || atFirstStep && len(v.voters) < len(before)
	})
	z.Record("the rest of %s fails, with %v", zone, z.view())
	return z.killZone(zone, z.seconds(20, 30))
}
