package sim

import (
	"cmp"
	"fmt"
	"slices"
)

// check compares the stored writes with the grants of the locks, and counts the grants.
func (l *locks) check() (findings []string, done int) {
	if l.end == nil {
		return nil, 0
	}
	for lock, holds := range l.holds {
		done += len(holds)
		for i := 1; i < len(holds); i++ {
			if holds[i].Token() <= holds[i-1].Token() {
				findings = append(findings, fmt.Sprintf("the fencing tokens of lock %d did not increase: %v precedes %v", lock, holds[i-1], holds[i]))
			}
		}
		findings = append(findings, l.checkOrder(lock)...)
	}
	made, rejected := 0, 0
	for _, w := range l.writes {
		if problem := w.check(l.createdAt(w)); problem != "" {
			findings = append(findings, fmt.Sprintf("write %d under lock %d (%v) %s", w.number, w.hold.lock, w.hold, problem))
		}
		if w.result == applied {
			made++
		}
		if w.late && (w.result == missing || w.result == conflict) {
			rejected++
		}
	}
	if made < 15 || rejected < 3 {
		findings = append(findings, fmt.Sprintf("inconclusive: only %d fenced writes were applied, and %d late ones were rejected", made, rejected))
	}
	return findings, done
}

// createdAt returns the revision of a write, or 0 if it was not applied.
func (l *locks) createdAt(w *guarded) uint64 {
	item, _ := l.end.Get(w.path())
	return item.Created()
}

// check checks a write that was applied at the revision created.
func (w *guarded) check(created uint64) string {
	switch {
	case w.result == applied && created != w.revision:
		return fmt.Sprintf("was acknowledged at revision %d, but was applied at %d", w.revision, created)
	case w.result != applied && w.result != unknownOutcome && created != 0:
		return fmt.Sprintf("was applied although its response was %q", resultNames[w.result])
	case w.late && created != 0:
		return "was applied although another client held the lock when it was invoked"
	}
	return ""
}

// checkOrder reports fenced writes that were applied after a later holder's write, or after that
// holder's grant.
func (l *locks) checkOrder(lock int) (findings []string) {
	made := slices.DeleteFunc(slices.Clone(l.writes), func(w *guarded) bool {
		return w.hold.lock != lock || l.createdAt(w) == 0
	})
	slices.SortFunc(made, func(a, b *guarded) int { return cmp.Compare(l.createdAt(a), l.createdAt(b)) })
	newest := &hold{}
	for i, w := range made {
		if i > 0 && w.hold.Token() < newest.Token() {
			findings = append(findings, fmt.Sprintf("write %d under lock %d (%v) was applied after a write of the later holder %v", w.number, lock, w.hold, newest))
		}
		newest = w.hold
		for _, h := range l.holds[lock] {
			if h.Token() > w.hold.Token() && h.revision <= l.createdAt(w) {
				findings = append(findings, fmt.Sprintf("write %d under lock %d (%v) was applied at revision %d, after the lock was granted again: %v, at revision %d", w.number, lock, w.hold, l.createdAt(w), h, h.revision))
			}
		}
	}
	return findings
}
