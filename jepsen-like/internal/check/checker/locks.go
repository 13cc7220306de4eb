package checker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// Locks checks items that are used as locks. The client that inserts the item holds the lock until
// the item is removed or expires, and the insert's revision is its fencing token.
//
// Tokens must increase, and a lock must not be granted while it is held. A fenced write must be
// applied before the next grant, and may be rejected only if the lock may have been lost. events
// supply the clock faults, which are allowed for as in [Leases].
func Locks(events []history.Event, calls []history.Call) []Finding {
	var findings []Finding
	paces, locks := clockFaultsOf(events), locksOf(calls)
	for _, item := range sortedKeys(locks) {
		l := locks[item]
		l.paces = paces
		l.order()
		findings = append(findings, l.check()...)
	}
	return findings
}

// lock holds the calls on one lock.
type lock struct {
	item  string
	paces paces
	// grants are sorted by token.
	grants []history.Call
	// soonest[i] is the call in grants[i:] that completed first.
	soonest []history.Call
	// under holds the fenced writes by token.
	under map[uint64][]history.Call
}

func locksOf(calls []history.Call) map[string]*lock {
	locks := map[string]*lock{}
	of := func(item string) *lock {
		if locks[item] == nil {
			locks[item] = &lock{item: item, under: map[uint64][]history.Call{}}
		}
		return locks[item]
	}
	for _, call := range calls {
		switch {
		case call.Function == history.Insert && call.Ends() && call.Kind == history.OK:
			l := of(call.Item)
			l.grants = append(l.grants, call)
		case call.Held != "":
			l := of(call.Held)
			l.under[call.Token] = append(l.under[call.Token], call)
		}
	}
	return locks
}

// order sorts the grants and computes soonest.
func (l *lock) order() {
	slices.SortStableFunc(l.grants, func(a, b history.Call) int { return cmp.Compare(a.Revision, b.Revision) })
	l.soonest = slices.Clone(l.grants)
	for i := len(l.grants) - 2; i >= 0; i-- {
		if l.soonest[i+1].Returned < l.soonest[i].Returned {
			l.soonest[i] = l.soonest[i+1]
		}
	}
}

func (l lock) finding(text string, calls ...history.Call) Finding {
	return Finding{Rule: "locks", Text: fmt.Sprintf("%s: %s", l.item, text), Calls: calls}
}

// check compares each grant with the next grant and with its fenced writes.
func (l lock) check() (findings []Finding) {
	for i, grant := range l.grants {
		findings = append(findings, l.refusals(grant)...)
		if i+1 == len(l.grants) {
			break
		}
		next := l.grants[i+1]
		if later := l.soonest[i+1]; later.Before(grant) || next.Revision == grant.Revision {
			findings = append(findings, l.finding("fencing token did not increase: a later holder's token is not greater than an earlier holder's", later, grant))
		}
		if !l.mayBeLost(grant, next.Answered) {
			findings = append(findings, l.finding("mutual exclusion violated: the lock was granted while its previous holder's lease was valid", grant, next))
		}
		findings = append(findings, l.fenced(grant, next, l.soonest[i+1])...)
	}
	return findings
}

// fenced reports writes under a grant that were applied after the next grant, by revision or in
// real time.
func (l lock) fenced(grant, next, soonest history.Call) (findings []Finding) {
	for _, write := range l.under[grant.Revision] {
		if write.Kind == history.OK && (next.Revision < write.Revision || soonest.Before(write)) {
			findings = append(findings, l.finding("fencing failed: a former holder's write was accepted after the lock was granted again; want a rejection", next, write))
		}
	}
	return findings
}

// refusals reports rejected writes of a client that certainly held the lock.
func (l lock) refusals(grant history.Call) (findings []Finding) {
	for _, write := range l.under[grant.Revision] {
		refused := write.Kind == history.Fail && (write.Code == history.NotFound || write.Code == history.Conflict)
		if refused && !l.mayBeLost(grant, write.Answered) {
			findings = append(findings, l.finding("the holder's write was rejected while its lease was valid; want it accepted", grant, write))
		}
	}
	return findings
}

// mayBeLost reports whether a granted lock may have been released or expired by the given time. An
// ephemeral lock may be lost at any time, because the history does not show how long its node was
// unreachable.
func (l lock) mayBeLost(grant history.Call, by time.Duration) bool {
	if grant.Ephemeral > 0 {
		return true
	}
	grants := []history.Call{grant}
	for _, call := range l.under[grant.Revision] {
		switch {
		case call.Kind == history.Fail || call.Item != l.item:
		case call.Function == history.Remove:
			if call.Sent <= by {
				return true
			}
		case call.TTL > 0:
			grants = append(grants, call)
		}
	}
	return l.paces.until(grants, by) <= by
}
