package zones

import (
	"context"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/sim/world"
)

const spreadGuarantee = "the voters are spread evenly over the zones"

// The bounds assume a heartbeat timeout of at most 1 s.
const (
	// outageMax is how long the cluster may acknowledge no write. It includes the probes' pauses.
	outageMax = 10 * time.Second
	// spreadMax is how long a cluster without faults may take to spread its voters.
	spreadMax = time.Minute
	// settledTime is how long the final voters and leader must stay. It exceeds the autopilot's delays.
	settledTime = 35 * time.Second
	// stepPeriod is shorter than the time between the two steps of an exchange of voters.
	stepPeriod = 10 * time.Millisecond
)

// returnMax is how long the leadership may take to reach the best zone, by the number of times that the
// zone has lost it.
var returnMax = [...]time.Duration{time.Minute, time.Minute, time.Minute, 150 * time.Second, 330 * time.Second, 630 * time.Second}

// leaderView is a leader and its voters. The zero view means that there is no leader.
type leaderView struct {
	leader string
	voters []string
}

func (v leaderView) String() string {
	return fmt.Sprintf("the leader %q and the voters %v", v.leader, v.voters)
}

// view asks the leader. While a deposed leader still claims that role too, it returns the zero view.
func (z *zoned) view() (v leaderView) {
	for _, peer := range z.Peers {
		node := z.Node(peer.ID)
		if node == nil {
			continue
		}
		if leader, _ := node.Leader(); leader != peer.ID {
			continue
		}
		if v.leader != "" {
			return leaderView{}
		}
		v.leader = peer.ID
		for _, member := range node.Members() {
			if member.Voter {
				v.voters = append(v.voters, member.ID)
			}
		}
	}
	return v
}

// poll reports whether some leader's view meets a condition within limit.
func (z *zoned) poll(period, limit time.Duration, met func(leaderView) bool) bool {
	for end := z.Clock() + limit; z.Clock() < end; time.Sleep(period) {
		if v := z.view(); v.leader != "" && met(v) {
			return true
		}
	}
	return false
}

// await is poll for a condition that is guaranteed.
func (z *zoned) await(guarantee string, limit time.Duration, met func(leaderView) bool) {
	if !z.poll(z.SamplePeriod(), limit, met) {
		z.Violate(guarantee, "the cluster still has %v after %v without faults", z.view(), limit)
	}
}

// isSpread reports whether the cluster has all its voters, and no zone has two more than another.
func (z *zoned) isSpread(v leaderView) bool {
	var counts []int
	for _, zone := range zoneNames {
		counts = append(counts, len(z.within(zone, v.voters)))
	}
	return len(v.voters) == z.voters && slices.Max(counts)-slices.Min(counts) <= 1
}

func (z *zoned) awaitBestZone() {
	if best := z.bestZone(); best != "" {
		limit := returnMax[min(int(z.setbacks.Load()), len(returnMax)-1)]
		z.await("the leadership moves to the best zone", limit, func(v leaderView) bool { return z.zoneOf(v.leader) == best })
	}
}

// observe counts the setbacks of the best zone and compares the nodes' trees, until ctx is done.
func (z *zoned) observe(ctx context.Context) {
	for world.Sleep(ctx, z.SamplePeriod()) {
		z.CheckTrees()
		z.sampleLeader()
	}
}

// sampleLeader counts a setback if the best zone has lost the leadership since the last call. Each fault calls
// it first, because the fault can end a leadership that observe has not seen yet.
func (z *zoned) sampleLeader() {
	if leader := z.view().leader; leader != "" {
		leads := z.zoneOf(leader) == z.bestZone()
		if led := z.bestLeads.Swap(leads); led && !leads {
			z.setbacks.Add(1)
		}
	}
}

// limitElections returns a function that checks how many leaders have been elected since this call.
func (z *zoned) limitElections(cause string, most int) (check func()) {
	before, _ := z.Safety.Observed()
	return func() {
		now, _ := z.Safety.Observed()
		fmt.Fprintf(z.Log, "leader changes after %s: %d\n", cause, now-before)
		if now-before > most {
			z.Violate("the number of leader changes is bounded", "%s has caused %d; want at most %d", cause, now-before, most)
		}
	}
}

// checkSettles requires that the voters and the leader reach their places after the faults, and stay there.
func (z *zoned) checkSettles() {
	z.await(spreadGuarantee, spreadMax, z.isSpread)
	z.awaitBestZone()
	settled := z.view()
	if z.poll(z.SamplePeriod(), settledTime, func(v leaderView) bool { return v.leader != settled.leader || !slices.Equal(v.voters, settled.voters) }) {
		z.Violate("a cluster without faults keeps its leader and voters", "it has %v; want %v", z.view(), settled)
	}
}

// checkOutages checks the longest time between two acknowledged writes. The probes must have stopped.
func (z *zoned) checkOutages() {
	began, longest := z.LongestOutage()
	fmt.Fprintf(z.Log, "longest time without a write: %.1f s\n", longest.Seconds())
	if longest > outageMax {
		z.Find("%s", world.Violation("writes continue through the loss of a zone", "from %v on, none was acknowledged for %v; want at most %v",
			began.Round(time.Millisecond), longest.Round(time.Millisecond), outageMax))
	}
}
