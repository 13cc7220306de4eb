package leases

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"
)

// How late cluster.Expire allows a lease to expire.
const (
	// LateMax allows for the tick interval under one leader.
	LateMax = 250 * time.Millisecond
	// lateForLeader allows for each leader change, including the imprecise evidence of the two
	// leaders.
	lateForLeader = time.Second + 2*quick
)

// Check compares each item's grants with its observations, and counts the expired leases.
//
// During faults the bound on late expiry is loose, because any time without a fast write counts as
// time without a leader. It is tight for leases granted after healing.
func (l *Workload) Check() (findings []string, done int) {
	l.leaders.close()
	slices.SortStableFunc(l.observations, func(a, b observation) int {
		return cmp.Compare(a.state.Revision(), b.state.Revision())
	})
	exact := 0
	for _, x := range l.items {
		life := l.lifeOf(x)
		for _, problem := range []string{l.early(x, life), l.late(x, life)} {
			if problem != "" {
				findings = append(findings, fmt.Sprintf("item %d at %v, created at revision %d, %s; its grants (TTL at invocation-response) were %v", x.number, x.path(), x.created, problem, x.grants))
			}
		}
		if life.gone < never && len(x.removals) == 0 {
			done++
			if len(x.grants) > 0 && x.grants[0].call > l.healed {
				exact++
			}
		}
	}
	if changes := l.leaders.changes(l.healed, never); l.healed > 0 && changes > 1 {
		findings = append(findings, fmt.Sprintf("the leader changed %d times after the faults were healed, want 0", changes-1))
	}
	if refreshed := l.refreshed(); refreshed < 30 || exact < 10 {
		findings = append(findings, fmt.Sprintf("inconclusive: only %d leases were renewed, and %d expired after the faults", refreshed, exact))
	}
	return findings, done
}

func (l *Workload) refreshed() (n int) {
	for _, x := range l.items {
		n += max(0, len(x.grants)-1)
	}
	return n
}

// life holds the observations of an item.
type life struct {
	// gone is the first time at which a client knew that the item was gone.
	gone time.Duration
	// with are the observations that have the item or precede it. When a linearizable one was
	// invoked, the item was not gone yet.
	with []observation
}

func (l *Workload) lifeOf(x *leased) life {
	if x.created == 0 {
		x.created = l.createdOf(x)
	}
	if x.created == 0 {
		return life{gone: never}
	}
	first := sort.Search(len(l.observations), func(i int) bool {
		state := l.observations[i].state
		return state.Revision() >= x.created && !x.in(state)
	})
	gone := time.Duration(never)
	for _, r := range l.observations[first:] {
		gone = min(gone, r.end)
	}
	for _, missed := range x.missed {
		gone = min(gone, missed)
	}
	return life{gone: gone, with: l.observations[:first]}
}

// createdOf returns the creation revision of an item whose insert had no response, if the item was
// observed.
func (l *Workload) createdOf(x *leased) uint64 {
	for _, r := range l.observations {
		if x.in(r.state) {
			item, _ := r.state.Get(x.path())
			return item.Created()
		}
	}
	return 0
}

// last returns the grants that may be in effect: those that no acknowledged grant follows in real
// time.
func (x *leased) last() []grant {
	var last []grant
	for _, g := range x.grants {
		after := func(other grant) bool { return other.end < never && other.call > g.end }
		if !slices.ContainsFunc(x.grants, after) {
			last = append(last, g)
		}
	}
	return last
}

// early reports an item that was gone before its TTL had passed since the grant's invocation.
func (l *Workload) early(x *leased, life life) string {
	if slices.ContainsFunc(x.grants, func(g grant) bool { return g.end < never && g.call > life.gone }) {
		return fmt.Sprintf("was gone at %v but was renewed later", life.gone)
	}
	if life.gone == never || len(x.removals) > 0 && slices.Min(x.removals) <= life.gone {
		return ""
	}
	least := time.Duration(never)
	for _, g := range x.last() {
		least = min(least, g.call+g.ttl)
	}
	if life.gone >= least {
		return ""
	}
	return fmt.Sprintf("expired early: it was gone at %v, want it present until %v", life.gone, least)
}

// late reports an item that was present long after its TTL had passed since the grant's response.
func (l *Workload) late(x *leased, life life) string {
	if x.created == 0 {
		return ""
	}
	for _, r := range life.with {
		if r.call < 0 || slices.ContainsFunc(x.last(), func(g grant) bool { return l.mayLive(g, r.call) }) {
			continue
		}
		return fmt.Sprintf("expired late: it was still present at %v", r.call)
	}
	return ""
}

// mayLive reports whether a lease may have lasted until the given time.
func (l *Workload) mayLive(g grant, at time.Duration) bool {
	// No write is in flight after healing.
	began := g.end
	if l.healed > 0 && g.call < l.healed {
		began = min(began, l.healed)
	}
	if at <= began+g.ttl+LateMax {
		return true
	}
	if l.healed > 0 && at > max(began, l.healed)+g.ttl+LateMax {
		return false
	}
	waited := l.leaders.without(began, at) + time.Duration(l.leaders.changes(began, at))*lateForLeader
	return at <= began+g.ttl+LateMax+waited
}
