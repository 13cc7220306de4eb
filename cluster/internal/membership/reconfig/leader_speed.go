package reconfig

import (
	"maps"
	"math"
	"slices"
	"time"
)

// The leader compares itself with other voters by one model. A commit waits for the leader's flush, and for
// the round trip and flush of each follower in the fastest quorum. Each of them also waits for a CPU. A write also travels from its member to
// the leader and back. The model is evaluated for each sample of a window, and the resulting rates are
// averaged. A disk that stalls for half of the time thus counts as half as fast, and one stall counts little.

// never is the duration of something that does not complete. Sums of a few do not overflow.
const never = time.Duration(math.MaxInt64 / 16)

// timing is a member's response to peer.KindTiming.
type timing struct {
	// Flush is the duration of the member's latest disk write.
	Flush time.Duration `json:"flush"`
	// Delay is the member's recent scheduling delay.
	Delay time.Duration `json:"delay,omitempty"`
	// RoundTrips has the round-trip time to each of the requested voters that responded.
	RoundTrips map[string]time.Duration `json:"round_trips"`
	// Writes counts the commands of the member and its mirrors since the member's start.
	Writes uint64 `json:"writes"`
	// Declines reports that the member has recently been a slow leader; see preference.gaveUp.
	Declines bool `json:"declines,omitempty"`
	// Pause is the member's copy of the cluster's pause.
	Pause pauseReport `json:"pause,omitzero"`
}

// leaderWakeUps is how often a leader waits for a CPU in one commit, apart from the round trip to a follower.
const leaderWakeUps = 2

// overhead returns what the member's own disk and CPU add to each commit that it leads.
func (t timing) overhead() time.Duration { return t.Flush + leaderWakeUps*t.Delay }

// sample holds the timings of the members that responded to one poll.
type sample struct {
	at      time.Time
	voters  []string
	members map[string]timing
}

// roundTrip returns the shorter of the two members' measurements, which had less queueing.
func (s sample) roundTrip(a, b string) time.Duration {
	if a == b {
		return 0
	}
	shortest := never
	if d, ok := s.members[a].RoundTrips[b]; ok {
		shortest = d
	}
	if d, ok := s.members[b].RoundTrips[a]; ok {
		shortest = min(shortest, d)
	}
	return shortest
}

// quorum returns the time in which leader gets a quorum, if each voter first makes that many disk writes.
func (s sample) quorum(leader string, flushes time.Duration) time.Duration {
	var times []time.Duration
	for _, id := range s.voters {
		if voter, ok := s.members[id]; ok {
			times = append(times, s.roundTrip(leader, id)+flushes*voter.Flush)
		}
	}
	own, ok := s.members[leader]
	if !ok || len(times) <= len(s.voters)/2 {
		return never
	}
	slices.Sort(times)
	return max(flushes*own.Flush, times[len(s.voters)/2])
}

// commit returns the duration of a commit under leader.
func (s sample) commit(leader string) time.Duration {
	return s.quorum(leader, 1) + leaderWakeUps*s.members[leader].Delay
}

// write returns the mean duration of a write under leader, if the clients stay where they have been.
func (s sample) write(leader string) time.Duration {
	var travel, writes float64
	for id, member := range s.members {
		travel += float64(member.Writes) * float64(s.roundTrip(id, leader))
		writes += float64(member.Writes)
	}
	return s.commit(leader) + time.Duration(travel/max(writes, 1))
}

// window is a leader's latest samples, oldest first. It is immutable.
type window []sample

// since returns the samples from t on.
func (w window) since(t time.Time) window {
	first, _ := slices.BinarySearchFunc(w, t, func(s sample, t time.Time) int { return s.at.Compare(t) })
	return w[first:]
}

// count returns the number of samples that match.
func (w window) count(match func(sample) bool) (n int) {
	for _, s := range w {
		if match(s) {
			n++
		}
	}
	return n
}

// rate returns the writes per second of a client on the member writer that pauses between its writes.
func (w window) rate(leader, writer string, pause time.Duration) float64 {
	return w.mean(func(s sample) float64 { return 1 / (s.commit(leader) + s.roundTrip(writer, leader) + pause).Seconds() })
}

// mean returns the mean of a figure over the samples.
func (w window) mean(figure func(sample) float64) (mean float64) {
	for _, s := range w {
		mean += figure(s) / float64(len(w))
	}
	return mean
}

// writers returns each member's share of the writes, or nil if there are too few to show where the clients are.
func (w window) writers() map[string]float64 {
	shares, total := map[string]float64{}, 0.0
	for i := 1; i < len(w); i++ {
		for id, now := range w[i].members {
			if before, ok := w[i-1].members[id]; ok && now.Writes > before.Writes {
				shares[id] += float64(now.Writes - before.Writes)
				total += float64(now.Writes - before.Writes)
			}
		}
	}
	if total < float64(len(w))/2 {
		return nil
	}
	for id := range shares {
		shares[id] /= total
	}
	return shares
}

// relativeSpeed returns the speed of the cluster under preferred, as a multiple of its speed under other. It
// is below 1 only if both commits and the present clients' writes are slower: a leader far from its quorum
// is still the best one for the clients beside it. The window must not be empty.
func (w window) relativeSpeed(preferred, other string, pause time.Duration) float64 {
	return max(w.clientSpeed(preferred, other, pause), w.rate(preferred, preferred, pause)/w.rate(other, other, pause))
}

// clientSpeed returns the present clients' writes under preferred, as a multiple of those under other.
func (w window) clientSpeed(preferred, other string, pause time.Duration) (writes float64) {
	writers := w.writers()
	if writers == nil {
		writers = map[string]float64{preferred: 1} // the setting says where to expect them
	}
	for id, share := range writers {
		writes += share * w.rate(preferred, id, pause) / w.rate(other, id, pause)
	}
	return writes
}

// A preferred voter gets the leadership at a relative speed of takeSpeed, and keeps it down to keepSpeed. The
// pauses make small absolute differences irrelevant. The gaps keep the leadership from oscillating, also
// where the leader's own work delays it by some milliseconds.
const (
	takeSpeed, takePause = 0.9, 25 * time.Millisecond
	keepSpeed, keepPause = 0.85, 100 * time.Millisecond
)

// Every move costs the clients beside the old leader a round trip, which the preference accepts up to this limit.
const leastClientSpeed, clientPause = 0.82, 200 * time.Millisecond

// leastSamples is how many samples make an observation sustained.
const leastSamples = 5

// keepsUp reports whether candidate would be about as fast as leader, or faster. Without timings it returns true.
func (w window) keepsUp(candidate, leader string) bool {
	return len(w) == 0 || w.relativeSpeed(candidate, leader, takePause) >= takeSpeed && w.clientSpeed(candidate, leader, clientPause) >= leastClientSpeed
}

// jitterWeight scales the pause of a comparison with the scheduling delay. If even the candidate is busy, all
// timings scatter by several times that delay, and a difference of that size means nothing.
const jitterWeight = 20

// clearlyShorter reports whether a leader whose commits take d is too slow to keep the leadership against
// one whose commits take other.
func clearlyShorter(other, d, pause time.Duration) bool {
	return float64(other+pause) < keepSpeed*float64(d+pause)
}

// outruns reports whether candidate has been clearly faster than the leader for long, and still is. The samples
// stand for the given share of the time, and the two count as equally fast in the rest.
func (w window) outruns(candidate, leader string, share float64) bool {
	pause := keepPause + time.Duration(jitterWeight*w.mean(func(s sample) float64 { return float64(s.members[candidate].Delay) }))
	faster := func(s sample) bool { return clearlyShorter(s.commit(candidate), s.commit(leader), pause) }
	return len(w) > 0 && faster(w[len(w)-1]) && w.count(faster) >= leastSamples &&
		share*w.relativeSpeed(leader, candidate, pause)+1-share < keepSpeed
}

// coverage returns the share of windowLength for which there are samples. A leader samples from the moment at which
// it becomes slow, so it was fast in the rest. A busy leader may miss a few polls.
func (w window) coverage() float64 {
	covered := sampleInterval
	for i := 1; i < len(w); i++ {
		covered += min(w[i].at.Sub(w[i-1].at), 3*sampleInterval)
	}
	return min(float64(covered)/float64(windowLength), 1)
}

// withoutDelay returns a copy of the window in which a member has no scheduling delay.
func (w window) withoutDelay(id string) window {
	w = slices.Clone(w)
	for i, s := range w {
		if t := s.members[id]; t.Delay > 0 {
			w[i].members, t.Delay = maps.Clone(s.members), 0
			w[i].members[id] = t
		}
	}
	return w
}

// overloadFactor is by how much the overheads of two members may differ by chance, if both are under load.
const overloadFactor = 3

// overloaded reports whether the leader's own overhead has been far above both the candidate's and accepted,
// on average and in each of the latest samples.
func (w window) overloaded(leader, candidate string, accepted time.Duration) bool {
	above := func(own, other time.Duration) bool {
		return clearlyShorter(overloadFactor*max(other, accepted), own, keepPause)
	}
	mean := func(id string) time.Duration {
		return time.Duration(w.mean(func(s sample) float64 { return float64(s.members[id].overhead()) }))
	}
	latest := w[max(len(w)-leastSamples, 0):]
	return above(mean(leader), mean(candidate)) &&
		latest.count(func(s sample) bool { return above(s.members[leader].overhead(), s.members[candidate].overhead()) }) == leastSamples
}

// relieves reports whether the present clients would write faster under candidate at all. A write returns only
// once its own member has stored it, so the clients of a slow disk gain nothing from another leader.
func (w window) relieves(candidate, leader string) bool {
	rate := func(leader, writer string) float64 {
		return w.mean(func(s sample) float64 {
			return 1 / (max(s.commit(leader), s.members[writer].Flush) + s.roundTrip(writer, leader) + keepPause).Seconds()
		})
	}
	// speed is that under leader, as a multiple of that under candidate. It is 0 without clients.
	var speed float64
	for id, share := range w.writers() {
		speed += share * rate(leader, id) / rate(candidate, id)
	}
	return speed < 1
}

// nearClients returns those candidates under which a write would now take about as long as under the best.
func (w window) nearClients(candidates []string) []string {
	if len(w) == 0 {
		return candidates
	}
	cycle := func(leader string) float64 { return float64(w[len(w)-1].write(leader) + keepPause) }
	return slices.DeleteFunc(slices.Clone(candidates), func(id string) bool {
		return slices.ContainsFunc(candidates, func(other string) bool { return cycle(other) < takeSpeed*cycle(id) })
	})
}

// holdsLease reports whether candidate is usually near enough to a quorum to stay in office. It counts on only half of
// the lease, which is one heartbeat timeout, and Raft pauses for up to a fifth of that timeout between heartbeats.
func (w window) holdsLease(candidate string, heartbeatTimeout time.Duration) bool {
	far := w.count(func(s sample) bool {
		return s.quorum(candidate, 0) > heartbeatTimeout/2-heartbeatTimeout/5
	})
	return far <= len(w)/4
}
