package checker

import (
	"cmp"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// LeapMost is the most that a lease can be shortened by a leap of the leader's monotonic clock,
// however large the leap. A leap can end a shorter lease at once.
const LeapMost = 2 * time.Second

const (
	// faultSlack bounds the delay between injecting a fault and recording it, and how long a timer
	// set during the fault can outlast it.
	faultSlack = time.Second
	// sampleAge bounds the age of a status sample.
	sampleAge = 100 * time.Millisecond
)

// clockFault is a period in which a possible leader's monotonic clock was faulty. The cluster measures
// time by that clock.
type clockFault struct {
	from, to time.Duration
	// leap is the size of a forward jump. rate is the relative drift, positive if the clock is
	// fast.
	leap time.Duration
	rate float64
}

type paces []clockFault

func clockFaultsOf(events []history.Event) (all paces) {
	roles := roles{}
	for _, event := range events {
		if event.Function == history.Looked {
			roles[event.Node] = append(roles[event.Node], event)
		}
	}
	for i, event := range events {
		p := clockFault{from: event.Time - faultSlack, to: event.Time}
		leap, leaps := nemesis.Leap(event)
		rate, drifts := nemesis.Drift(event)
		if drifts {
			p.to = faultEnd(events[i:]) + faultSlack
		}
		if p.leap, p.rate = leap, rate; (leaps || drifts) && !roles.followed(event.Node, p.from, p.to) {
			all = append(all, p)
		}
	}
	return all
}

// faultEnd returns the end time of the fault that starts at events[0].
func faultEnd(events []history.Event) time.Duration {
	fault := events[0]
	at := slices.IndexFunc(events, func(e history.Event) bool {
		return e.Function == fault.Function+nemesis.EndSuffix && e.Node == fault.Node || e.Function == nemesis.HealName
	})
	if at < 0 {
		return never - faultSlack
	}
	return events[at].Time
}

// roles holds each node's status samples in time order.
type roles map[string][]history.Event

// followed reports whether a node certainly did not lead between from and to: it was a follower in
// the same term before and after.
func (r roles) followed(node string, from, to time.Duration) bool {
	samples := r[node]
	before := sampleIndex(samples, from+1) - 1
	after := sampleIndex(samples, to+sampleAge)
	if before < 0 || after == len(samples) {
		return false
	}
	return samples[before].Role == "follower" && samples[after].Role == "follower" && samples[before].Term == samples[after].Term
}

// sampleIndex returns the index of the first sample at or after the given time.
func sampleIndex(samples []history.Event, at time.Duration) int {
	place, _ := slices.BinarySearchFunc(samples, at, func(e history.Event, at time.Duration) int { return cmp.Compare(e.Time, at) })
	return place
}

// gain bounds how far the cluster's clock can have run ahead between from and to.
func (p paces) gain(from, to time.Duration) (sum time.Duration) {
	for _, x := range p {
		if both := x.overlap(from, to); both >= 0 {
			sum += min(x.leap, LeapMost) + time.Duration(max(0, x.rate)*float64(both))
		}
	}
	return sum
}

// loss bounds how far the cluster's clock can have fallen behind between from and to.
func (p paces) loss(from, to time.Duration) (sum time.Duration) {
	for _, x := range p {
		sum += time.Duration(max(0, -x.rate) * float64(max(0, x.overlap(from, to))))
	}
	return sum
}

// longest returns the longest real duration of a leader's timer that is set between from and to.
func (p paces) longest(timer, from, to time.Duration) time.Duration {
	slowest := 0.0
	for _, x := range p {
		if x.overlap(from, to) >= 0 {
			slowest = min(slowest, x.rate)
		}
	}
	return time.Duration(float64(timer) / (1 + slowest))
}

// overlap returns the length of the fault's overlap with [from, to], which is negative if there is
// none.
func (x clockFault) overlap(from, to time.Duration) time.Duration {
	return min(to, x.to) - max(from, x.from)
}

// until returns the earliest time at which the grants let an item expire, allowing for clock faults
// up to the time by.
func (p paces) until(grants []history.Call, by time.Duration) time.Duration {
	least := never
	for _, g := range lastGrants(grants) {
		least = min(least, g.Sent+g.TTL-p.gain(g.Sent, by))
	}
	return least
}
