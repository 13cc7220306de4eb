package checker

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

const (
	// lateMax is how late an item may expire under one leader: 250 ms for the tick interval, and
	// the rest for a busy machine.
	lateMax = 750 * time.Millisecond
	// lateForLeader is the extra allowance per leader change. The cluster's clock may lose 1 s, and
	// the evidence for each of the two leaders is imprecise.
	lateForLeader = time.Second + 2*quickWrite
)

// Leases checks when items expire. Each item must be inserted only once.
//   - A leased item exists at least until its TTL has passed since the last grant was invoked. It
//     is gone once the TTL has passed since that grant completed.
//   - An ephemeral item exists while its node runs undisturbed, and is gone once the node has been
//     unreachable for the item's timeout.
//   - A dependent item exists exactly as long as its owner.
//   - An expired item never comes back.
//
// All times are on the harness's monotonic clock. The cluster's clock stops while there is no
// leader and may lose 1 s per election, so expiry may be late by that much. The cluster's clock
// follows the leader's monotonic clock: drift shifts expiry by the same amount, and a leap advances
// it by up to [LeapMost]. Clock faults on a node that was certainly a follower excuse nothing, nor
// do wall clock faults.
//
// events and all describe the whole run. own are the workload's calls, whose items are checked.
func Leases(events []history.Event, all, own []history.Call) []Finding {
	c := leaseChecker{leadership: leadershipOf(events, all), paces: clockFaultsOf(events), starts: startsOf(events), settled: never}
	if settled, ok := history.SettledAt(events); ok {
		c.settled = settled.Time
	}
	lives := lifetimesOf(own)
	var findings []Finding
	for _, item := range sortedKeys(lives) {
		x := lives[item]
		for _, check := range []func(lifetime) (Finding, bool){returned, c.early, c.late, c.orphaned, c.abandoned} {
			if finding, wrong := check(x); wrong {
				findings = append(findings, finding)
			}
		}
		if finding, wrong := together(x, lives[x.insert.While]); wrong {
			findings = append(findings, finding)
		}
	}
	return findings
}

// never is the time of an event that does not happen.
const never = history.NeverAnswered

// leaseChecker holds what is known about the run apart from the calls on the items.
type leaseChecker struct {
	leadership leadership
	paces      paces
	starts     map[string][]start
	// settled is when the cluster had recovered from all faults.
	settled time.Duration
}

// lifetime is what is known about an item whose insert was acknowledged. It is zero for any other item.
type lifetime struct {
	insert history.Call
	// grants are the writes that gave or may have given the item a lease, starting with the insert.
	grants []history.Call
	// removals are the writes that removed or may have removed the item.
	removals []history.Call
	// there and gone are the calls that found the item and that no longer found it, in invocation
	// order.
	there, gone []history.Call
}

func lifetimesOf(calls []history.Call) map[string]lifetime {
	lives := map[string]lifetime{}
	for _, item := range byItem(calls) {
		at := slices.IndexFunc(item.calls, func(c history.Call) bool { return c.Function == history.Insert && c.Kind == history.OK })
		if at < 0 {
			continue
		}
		x := lifetime{insert: item.calls[at]}
		for _, call := range item.calls {
			x.learn(call)
		}
		lives[item.item] = x
	}
	return lives
}

func (x *lifetime) learn(call history.Call) {
	missing := call.Code == history.NotFound && call.Revision >= x.insert.Revision
	switch {
	case call.Function == history.Remove && call.Kind != history.Fail:
		x.removals = append(x.removals, call)
	case call.TTL > 0 && call.Kind != history.Fail:
		x.grants = append(x.grants, call)
	case missing && call.Function != history.Insert:
		x.gone = append(x.gone, call)
	case call.Function == history.Get && call.Found:
		x.there = append(x.there, call)
	}
}

// firstGone returns the first call to complete that found the item gone.
func (x lifetime) firstGone() (history.Call, bool) {
	if len(x.gone) == 0 {
		return history.Call{}, false
	}
	return slices.MinFunc(x.gone, func(a, b history.Call) int { return int(a.Answered - b.Answered) }), true
}

// removedBy reports whether a write may have removed the item by the given time.
func (x lifetime) removedBy(at time.Duration) bool {
	return slices.ContainsFunc(x.removals, func(c history.Call) bool { return c.Sent <= at })
}

// lastGrants returns the grants that may be in effect: those that no acknowledged grant follows in
// real time.
func lastGrants(grants []history.Call) (last []history.Call) {
	for _, g := range grants {
		if !slices.ContainsFunc(grants, func(other history.Call) bool { return other.Kind == history.OK && g.Before(other) }) {
			last = append(last, g)
		}
	}
	return last
}

func leaseFinding(calls []history.Call, text string, values ...any) (Finding, bool) {
	return Finding{Rule: "leases", Text: fmt.Sprintf(text, values...), Calls: calls}, true
}

// returned reports an item that was present at a later revision than one at which it was gone.
func returned(x lifetime) (Finding, bool) {
	for _, gone := range x.gone {
		for _, there := range x.there {
			if there.Revision > gone.Revision {
				return leaseFinding([]history.Call{gone, there}, "an expired item came back: it is present at a later revision than one at which it was gone")
			}
		}
	}
	return Finding{}, false
}

// early reports an item that expired before its lease ended.
func (c leaseChecker) early(x lifetime) (Finding, bool) {
	gone, is := x.firstGone()
	if !is || len(x.grants) == 0 || x.removedBy(gone.Answered) {
		return Finding{}, false
	}
	if late := x.grants[len(x.grants)-1]; late.Kind == history.OK && gone.Before(late) {
		return leaseFinding([]history.Call{gone, late}, "a lease was renewed after its item had expired; want a rejection")
	}
	if least := c.paces.until(x.grants, gone.Answered); gone.Answered < least {
		return leaseFinding(append(slices.Clip(x.grants), gone), "lease expired early: the item was gone at %v, want it present until %v", gone.Answered, least)
	}
	return Finding{}, false
}

// late reports an item that outlived its lease.
func (c leaseChecker) late(x lifetime) (Finding, bool) {
	if len(x.grants) == 0 {
		return Finding{}, false
	}
	last := lastGrants(x.grants)
	for _, there := range x.there {
		lives := func(g history.Call) bool { return c.mayLast(g.Answered, g.TTL, there.Sent) }
		if there.Linearizable && !slices.ContainsFunc(last, lives) {
			return leaseFinding(append(slices.Clip(x.grants), there), "lease expired late: the item was still present at %v, after its TTL and the allowance for leader changes", there.Sent)
		}
	}
	return Finding{}, false
}

// mayLast reports whether a timer of duration lasts, started no later than began, can still be
// running at the time at. The remaining time never exceeds lasts, so the timer has also expired if
// one started at any later moment would have.
func (c leaseChecker) mayLast(began, lasts, at time.Duration) bool {
	if began == never {
		return true
	}
	for ; at > began+lasts+lateMax; began += time.Second {
		waited := c.leadership.without(began, at) + c.paces.loss(began, at) + time.Duration(c.leadership.changes(began, at))*lateForLeader
		if at > began+lasts+lateMax+waited {
			return false
		}
	}
	return true
}

// orphaned reports an ephemeral item that long outlived its node's process.
func (c leaseChecker) orphaned(x lifetime) (Finding, bool) {
	if x.insert.Ephemeral == 0 || x.insert.Life == 0 {
		return Finding{}, false
	}
	ended := c.endOf(x.insert.Node, x.insert.Life)
	for _, there := range x.there {
		if there.Linearizable && !c.mayLast(ended, x.insert.Ephemeral, there.Sent) {
			return leaseFinding([]history.Call{x.insert, there}, "an ephemeral item outlived its session: it was still present at %v, although its node restarted before %v", there.Sent, ended)
		}
	}
	return Finding{}, false
}

// abandoned reports an ephemeral item that expired while its node ran undisturbed.
func (c leaseChecker) abandoned(x lifetime) (Finding, bool) {
	gone, is := x.firstGone()
	if x.insert.Ephemeral == 0 || !is || x.removedBy(gone.Answered) || x.insert.Sent < c.settled {
		return Finding{}, false
	}
	// A node that stalls, as on a busy machine, may lose its session.
	silent := max(c.leadership.without(x.insert.Sent, gone.Answered), c.leadership.silence(x.insert.Node, x.insert.Sent, gone.Answered))
	if c.endOf(x.insert.Node, x.insert.Life) < never || silent > x.insert.Ephemeral/4 {
		return Finding{}, false
	}
	return leaseFinding([]history.Call{x.insert, gone}, "an ephemeral item expired early: it was gone at %v, although its node was running and there were no faults", gone.Answered)
}

// together reports a dependent item x that was not deleted in the same revision as its owner.
func together(x, owner lifetime) (Finding, bool) {
	for _, gone := range owner.gone {
		for _, there := range x.there {
			if there.Revision >= gone.Revision {
				return leaseFinding([]history.Call{x.insert, gone, there}, "a dependent item was present after its owner was deleted; want both deleted in one revision")
			}
		}
	}
	if len(x.removals) > 0 {
		return Finding{}, false
	}
	for _, gone := range x.gone {
		for _, there := range owner.there {
			if there.Revision >= gone.Revision {
				return leaseFinding([]history.Call{x.insert, there, gone}, "a dependent item was deleted before its owner; want both deleted in one revision")
			}
		}
	}
	return Finding{}, false
}

// start is the first observation of one process of a node.
type start struct {
	number int
	at     time.Duration
}

// startsOf returns the observed starts of each node, in order.
func startsOf(events []history.Event) map[string][]start {
	starts := map[string][]start{}
	for _, event := range events {
		number := max(event.Life, event.Start)
		seen := starts[event.Node]
		if number > 0 && (len(seen) == 0 || seen[len(seen)-1].number < number) {
			starts[event.Node] = append(seen, start{number, event.Time})
		}
	}
	return starts
}

// endOf returns a time by which a node's process had exited: when the next one was first observed.
func (c leaseChecker) endOf(node string, lifetime int) time.Duration {
	for _, s := range c.starts[node] {
		if s.number > lifetime {
			return s.at
		}
	}
	return never
}

// quickWrite is the longest latency at which a write counts as evidence of a leader: one existed at most
// this long before the response.
const quickWrite = 100 * time.Millisecond

// leadership is the evidence of when the cluster had a leader. Leases do not advance without one.
type leadership struct {
	// signs are the sorted completion times of quick writes.
	signs []time.Duration
	// answers are the sorted times of each node's successful responses.
	answers map[string][]time.Duration
	// terms are the highest Raft terms sampled so far, in time order.
	terms []term
}

type term struct {
	at     time.Duration
	number uint64
}

func leadershipOf(events []history.Event, calls []history.Call) leadership {
	r := leadership{answers: map[string][]time.Duration{}}
	newest := uint64(0)
	for _, call := range calls {
		if call.Kind == history.OK {
			r.answers[call.Node] = append(r.answers[call.Node], call.Answered)
		}
		if call.Kind == history.OK && call.Function.Writes() && call.Answered-call.Sent <= quickWrite {
			r.signs = append(r.signs, call.Answered)
		}
	}
	slices.Sort(r.signs)
	for _, times := range r.answers {
		slices.Sort(times)
	}
	for _, event := range events {
		if event.Function == history.Looked {
			newest = max(newest, event.Term)
			r.terms = append(r.terms, term{event.Time, newest})
		}
	}
	return r
}

// changes bounds the leader changes between from and to: one per observed election, plus one that
// is not yet observed.
func (r leadership) changes(from, to time.Duration) int {
	return 1 + int(r.termBy(to, 1)-r.termBy(from, 0))
}

// termBy returns the term of the last sample before at, or of the sample that many positions later.
func (r leadership) termBy(at time.Duration, later int) uint64 {
	i, _ := slices.BinarySearchFunc(r.terms, at, func(t term, at time.Duration) int { return cmp.Compare(t.at, at) })
	if len(r.terms) == 0 {
		return 0
	}
	return r.terms[min(max(0, i-1+later), len(r.terms)-1)].number
}

// silence returns the longest time between from and to without a successful response from node.
func (r leadership) silence(node string, from, to time.Duration) (longest time.Duration) {
	for gap := range gaps(r.answers[node], from, to) {
		longest = max(longest, gap)
	}
	return longest
}

// without returns the time between from and to for which there is no evidence of a leader.
func (r leadership) without(from, to time.Duration) (sum time.Duration) {
	for gap := range gaps(r.signs, from, to) {
		if gap > quickWrite {
			sum += gap + quickWrite
		}
	}
	return sum
}

// gaps yields the lengths of the intervals into which the sorted moments divide [from, to].
func gaps(moments []time.Duration, from, to time.Duration) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		next, _ := slices.BinarySearch(moments, from)
		last := from
		for ; next < len(moments) && moments[next] < to; next++ {
			if !yield(moments[next] - last) {
				return
			}
			last = moments[next]
		}
		yield(to - last)
	}
}
