package fsm

import (
	"iter"
	"math"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// maxStaleChecks is how many records each tick or session refresh checks for removed
// items, so that stale records alone do not keep ticks and refreshes going.
const maxStaleChecks = 8

// maxExpiriesPerTick limits the leases that one tick expires. The next tick continues.
const maxExpiriesPerTick = 1024

// grantLease gives a record a new lease, replacing any existing one.
func (l lifetimeIndex) grantLease(to lifetime, ttl uint64) {
	if l.ordered {
		l.unschedule(to)
		to.ttl, to.due = ttl, 0
		l.storeLease(to)
	} else {
		l.endLease(to)
		l.set(tree.Path{indexRecords, to.key, fieldTTL}, tree.IntValue(int64(ttl)))
	}
	l.set(tree.Path{indexNew, to.key}, tree.NullValue())
}

// endLease removes a record's lease, if it has one. The caller must delete a compact record.
func (l lifetimeIndex) endLease(of lifetime) {
	record, _ := l.records().Child(of.key)
	if held := decodeFields(record); held.ttl > 0 {
		l.remove(tree.Path{indexRecords, of.key, fieldTTL})
		l.remove(tree.Path{indexRecords, of.key, fieldDue})
		l.unschedule(held)
	}
}

// unschedule removes a record's lease, if it has one, from its list.
func (l lifetimeIndex) unschedule(held lifetime) {
	if held.started() {
		l.removeFrom(dueAt(held.due), held.key)
	} else if _, ticked := l.edit.Get(tree.Path{indexNext, held.key}); ticked {
		l.remove(tree.Path{indexNext, held.key})
	} else if held.ttl > 0 {
		l.remove(tree.Path{indexNew, held.key})
	}
}

// dueAt returns the location of the list of leases that expire at the given time.
func dueAt(due uint64) tree.Path { return tree.Path{indexDue, strconv.FormatUint(due, 10)} }

// startLeases starts the leases that have already seen one tick, and schedules newly granted leases to
// start at the next. The expiry time gets 1 ms extra because the clock is truncated to whole
// milliseconds. Leases beyond the cleanup budget wait for a later tick, which only lengthens them.
func (l lifetimeIndex) startLeases(now uint64) {
	if !l.ordered {
		l.startHashedLeases(now)
		return
	}
	waiting, _ := l.edit.Get(atNext) // the loop does not modify this list
	started, ttl, list := 0, uint64(0), ""
	for key := range waiting.Children() {
		if l.cost.paused() {
			for _, key := range l.first(atNext, started) {
				l.remove(tree.Path{indexNext, key})
			}
			return
		}
		l.cost.charge(protocol.RecordCost + int64(len(key))*protocol.ByteCost)
		record, _ := l.records().Child(key)
		granted := decodeFields(record)
		granted.due = now + 1 + granted.ttl
		l.storeLease(granted)
		started++
		if granted.ttl != ttl {
			ttl, list = granted.ttl, strconv.FormatUint(granted.due, 10)
		}
		l.set(tree.Path{indexDue, list, granted.key}, tree.NullValue())
	}
	l.remove(atNext)
	if granted, _ := l.edit.Get(atNew); granted.Len() > 0 {
		l.must(l.edit.Move(atNew, atNext))
	}
}

// startHashedLeases is startLeases below OrderedLevel.
func (l lifetimeIndex) startHashedLeases(now uint64) {
	limit := math.MaxInt
	if l.cost.enforced {
		limit = maxCleanup / protocol.RecordCost
	}
	for _, key := range l.first(tree.Path{indexNext}, limit) {
		if l.cost.paused() {
			break
		}
		granted, _ := l.get(key)
		l.cost.charge(protocol.RecordCost + pathCost(granted.path))
		due := now + 1 + granted.ttl
		l.remove(tree.Path{indexNext, key})
		l.set(tree.Path{indexRecords, key, fieldDue}, tree.IntValue(int64(due)))
		l.set(dueAt(due).Child(key), tree.NullValue())
	}
	for _, key := range l.first(tree.Path{indexNew}, limit) {
		l.remove(tree.Path{indexNew, key})
		l.set(tree.Path{indexNext, key}, tree.NullValue())
	}
}

// expired returns up to maxExpiriesPerTick records whose leases have expired, earliest
// first.
func (l lifetimeIndex) expired(now uint64) []lifetime {
	var ended []lifetime
	for held := range l.byExpiry() {
		if held.due > now || len(ended) == maxExpiriesPerTick || l.cost.paused() {
			break
		}
		l.cost.charge(pathCost(held.path))
		ended = append(ended, held)
	}
	return ended
}

// earliest returns the n records whose leases expire first.
func (l lifetimeIndex) earliest(n int) []lifetime {
	var first []lifetime
	for held := range l.byExpiry() {
		if len(first) == n {
			break
		}
		first = append(first, held)
	}
	return first
}

// byExpiry iterates over the records with running leases, earliest expiry first. The
// caller must not modify the index during iteration.
func (l lifetimeIndex) byExpiry() iter.Seq[lifetime] {
	return func(yield func(lifetime) bool) {
		all, _ := l.edit.Get(tree.Path{indexDue})
		for _, list := range dueLists(all) {
			for key := range list.Children() {
				if held, _ := l.get(key); !yield(held) {
					return
				}
			}
		}
	}
}

// dueLists iterates over the lists of running leases, earliest expiry first.
func dueLists(all tree.Item) iter.Seq2[uint64, tree.Item] {
	return func(yield func(uint64, tree.Item) bool) {
		for text, list := range all.Children() {
			due, err := strconv.ParseUint(text, 10, 64)
			if err != nil || !yield(due, list) {
				return
			}
		}
	}
}

// NextTick returns the time, in milliseconds on the replicated clock, until the
// leader should propose a tick. The wait is 0 if a lease has yet to start or has
// expired, or if follow-up work is queued. If nothing depends on the clock, ok is
// false.
func (s State) NextTick() (wait uint64, ok bool) {
	for _, list := range []string{indexNew, indexNext, indexEnded, indexSweeps} {
		if waiting, _ := s.Lives.Get(tree.Path{list}); waiting.Len() > 0 {
			return 0, true
		}
	}
	if _, sweeping := s.Lives.Get(atSweepFrom); sweeping {
		return 0, true
	}
	all, _ := s.Lives.Get(tree.Path{indexDue})
	for due := range dueLists(all) {
		return due - min(due, s.Clock), true
	}
	return 0, false
}

// leasesPerTick is the number of new leases that justifies an early tick.
const leasesPerTick = 256

// TickBacklog reports whether many leases have yet to start, or the lifetimes of a large removed subtree have
// yet to be freed. Writes wait while a tick does such work, so the leader should then tick every few
// milliseconds, which keeps each tick short. It is false below feature level 5.
func (s State) TickBacklog() bool {
	granted, _ := s.Lives.Get(atNew)
	_, sweeping := s.Lives.Get(atSweeps)
	return s.Level >= protocol.OrderedLevel && (sweeping || granted.Len() >= leasesPerTick)
}

// LeaseRuns reports whether any lease is counting down.
func (s State) LeaseRuns() bool {
	all, _ := s.Lives.Get(tree.Path{indexDue})
	return all.Len() > 0
}

// Lease returns the remaining time of the lease on the item at path, in
// milliseconds on the replicated clock. If the item does not exist or has no lease,
// ok is false.
func (s State) Lease(path tree.Path) (left uint64, ok bool) {
	item, exists := s.Tree.Get(path)
	held := decodeFields(s.recordAt(path))
	if !exists || item.Created() != held.created {
		return 0, false
	}
	return held.remaining(s.Clock)
}

// SessionLease returns the remaining time of a session's shortest lease, in milliseconds on
// the replicated clock. A session has a lease only while it owns ephemeral items;
// otherwise ok is false.
//
// It is exported for gstate's own packages.
func (s State) SessionLease(session uint64) (left uint64, ok bool) {
	return s.session(session).remaining(s.Clock)
}

// SessionTTL returns the full duration of a session's shortest lease in milliseconds: how
// long all its ephemeral items survive without a refresh. If the session has no lease,
// ok is false.
func (s State) SessionTTL(session uint64) (ttl uint64, ok bool) {
	ttl = s.session(session).ttl
	return ttl, ttl > 0
}

// session returns the lifetime record of a session's shortest lease, or the zero record if it has none.
func (s State) session(session uint64) (shortest lifetime) {
	all, _ := s.Lives.Get(atRecords)
	for _, key := range sessionRecords(all, session, 2) {
		item, _ := all.Child(key)
		if held := decodeLifetime(item); shortest.ttl == 0 || held.ttl < shortest.ttl {
			shortest = held
		}
	}
	return shortest
}

// remaining returns the remaining time of the lease and reports whether there is a lease.
func (l lifetime) remaining(now uint64) (left uint64, ok bool) {
	if !l.started() {
		return l.ttl, l.ttl > 0
	}
	return min(l.ttl, l.due-min(l.due, now)), true
}

// tick starts and expires leases at the time now and runs the resulting cascades,
// all in one change. elapsed is the time since the previous tick.
func (d *Draft) tick(now, elapsed uint64) {
	d.created, d.reasons = 0, 0
	d.lifetimes.dropStaged(now)
	d.lifetimes.expireKeys(now)
	d.cost.phase()
	d.lifetimes.startLeases(now)
	d.cost.phase()
	overdue := d.lifetimes.expired(now)
	d.cost.phase()
	for _, over := range overdue {
		if d.cost.paused() {
			break
		}
		d.expire(over)
	}
	for _, first := range d.lifetimes.earliest(maxStaleChecks) {
		if !d.alive(first) {
			d.lifetimes.end(first, ReasonKeeper)
		}
	}
	d.continueSweeps(elapsed)
	d.cost.phase()
	d.cascade()
	d.finishChange()
}

// expire ends a lifetime whose lease has expired, and removes the item if it still
// exists.
func (d *Draft) expire(over lifetime) {
	if over.isSession() {
		d.lifetimes.end(over, ReasonSession)
		return
	}
	d.lifetimes.end(over, ReasonKeeper)
	if d.alive(over) {
		d.autoRemove(over.path, ReasonLease)
	}
}

// setLease applies OpExpire.
func (d *Draft) setLease(o protocol.Operation) error {
	item, err := d.itemAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	holder, stored := d.openLifetime(o.Path, item)
	holder.compact = holder.compactable()
	if !holder.compact {
		d.lifetimes.expand(holder, stored)
	}
	d.lifetimes.grantLease(holder, uint64(o.Value.Int()))
	return nil
}

// persist applies OpPersist.
func (d *Draft) persist(o protocol.Operation) error {
	item, err := d.lifetimeAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	d.lifetimes.endLease(item)
	d.lifetimes.detach(item)
	d.lifetimes.remove(tree.Path{indexRecords, item.key, fieldEmpty})
	d.lifetimes.cleanUp(item.key)
	return nil
}

// clockMax keeps the clock plus a lease within int64. Real time never reaches it.
const clockMax = math.MaxInt64 - MaxLease
