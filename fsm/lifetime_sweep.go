package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// From OrderedLevel on, a sweep covers one keyRange, and only ticks continue it, so that no write pays for
// another's removal. The lifetime index has the unfinished sweeps:
//
//	sweeps.RANGE.from    the key at which the sweep continues, or "" for the first
//	sweeps.RANGE.again   null: another sweep of the range must follow
//	swept                the RANGE that had the last turn
const indexSweeps, indexSwept, sweepFrom, sweepAgain = "sweeps", "swept", "from", "again"

var atSweeps, atSwept = tree.Path{indexSweeps}, tree.Path{indexSwept}

// maxImmediateSweep is the size of the largest range that a write sweeps itself.
const maxImmediateSweep = 4096

// sweepOrQueue sweeps r now if it is small, and leaves to ticks what exceeds the cleanup budget.
func (d *Draft) sweepOrQueue(r keyRange) {
	if n := r.count(d.lifetimes.records()); n > maxImmediateSweep || n > 0 && (d.cost.paused() || d.sweepRange(r, "") != "") {
		d.lifetimes.queueSweep(r)
	}
}

// queueSweep has ticks sweep r. An unfinished sweep is not restarted, because it might then never reach the
// last records.
func (l lifetimeIndex) queueSweep(r keyRange) {
	at := atSweeps.Child(string(r), sweepFrom)
	if from, _ := l.edit.Get(at); from.Value().Str() != "" {
		l.set(atSweeps.Child(string(r), sweepAgain), tree.NullValue())
	} else {
		l.set(at, tree.StringValue(""))
	}
}

// Writes wait while a tick sweeps, so the steps are small and the leader ticks often; see State.TickBacklog. A step
// grows with the time since the previous one, so that a slow disk or network does not stall the sweep, and with the
// number of new leases, so that writers do not outrun it.
const (
	minSweepStep, maxSweepStep = maxCleanup / 32, maxCleanup / 2 // about 200 and 3,000 records
	// maxSweepStepMillis is the time between ticks at which a step reaches maxSweepStep. It is far more than
	// such a step takes, so that one long step does not cause the next.
	maxSweepStepMillis = 400
)

// continueSweeps does one step of the queued sweeps, elapsed milliseconds after the previous tick. The sweeps
// take turns, so that a range that is queued again and again does not starve the others.
func (d *Draft) continueSweeps(elapsed uint64) {
	if _, queued := d.lifetimes.edit.Get(atSweeps); !queued {
		return
	}
	step := int64(minSweepStep)
	if _, begun := d.lifetimes.edit.Get(atSwept); begun {
		granted, _ := d.lifetimes.edit.Get(atNext)
		byTime := maxSweepStep * int64(min(elapsed, maxSweepStepMillis)) / maxSweepStepMillis
		step = min(max(step, byTime, int64(granted.Len())*2*protocol.RecordCost), maxSweepStep)
	}
	d.cost.phase()
	for d.cost.charge(maxCleanup - step); ; d.cost.charge(protocol.RecordCost) {
		sweep, ok := d.lifetimes.nextSweep()
		if !ok {
			d.lifetimes.remove(atSwept)
		}
		if !ok || d.cost.paused() {
			return
		}
		from, _ := sweep.Child(sweepFrom)
		name, again := sweep.Key(), has(sweep, sweepAgain)
		d.lifetimes.set(atSwept, tree.StringValue(name))
		if next := d.sweepRange(keyRange(name), from.Value().Str()); next != "" {
			d.lifetimes.set(atSweeps.Child(name, sweepFrom), tree.StringValue(next))
		} else {
			d.lifetimes.removeFrom(atSweeps, name)
			if again {
				d.lifetimes.queueSweep(keyRange(name))
			}
		}
	}
}

// nextSweep returns the sweep whose turn it is, and reports whether there is one.
func (l lifetimeIndex) nextSweep() (tree.Item, bool) {
	sweeps, _ := l.edit.Get(atSweeps)
	last, _ := l.edit.Get(atSwept)
	for _, sweep := range sweeps.ChildrenFromKey(last.Value().Str() + "\x00") {
		return sweep, true
	}
	return firstChild(sweeps)
}

// sweepRange ends the records in r whose items no longer exist, and converts hashed ones, starting at the
// given key. It returns the key at which to continue if the budget runs out, and otherwise "".
func (d *Draft) sweepRange(r keyRange, from string) (next string) {
	records, _ := d.lifetimes.edit.Mark().Get(atRecords)
	for key, item := range r.from(records, from) {
		if d.cost.paused() {
			return key
		}
		if !item.IsLeaf() {
			item, _ = d.lifetimes.records().Child(key) // ending one record can change those that are linked to it
		}
		record := decodeLifetime(item)
		switch d.cost.charge(protocol.CheckCost + pathCost(record.path)); {
		case !item.Exists():
		case !d.alive(record):
			d.lifetimes.end(record, ReasonKeeper)
		case r == hashedRange && !record.linked():
			d.lifetimes.convert(record)
		}
	}
	return ""
}

// convert gives a hashed record that is not linked its ordered key. Its lease continues unchanged.
func (l lifetimeIndex) convert(record lifetime) {
	list := atNew
	if _, ticked := l.edit.Get(tree.Path{indexNext, record.key}); ticked {
		list = atNext
	} else if record.started() {
		list = dueAt(record.due)
	}
	l.end(record, ReasonKeeper)
	l.cost.charge(2*protocol.RecordCost + pathCost(record.path))
	record.key = orderedKey(record.path)
	record.compact = record.ttl > 0 && record.compactable()
	l.store(record)
	if record.ttl > 0 {
		l.set(list.Child(record.key), tree.NullValue())
	}
}

// beginConversion replaces the sweep of the levels below OrderedLevel with one that converts their records.
func (l lifetimeIndex) beginConversion() {
	for _, name := range []string{indexSweep, indexSweepFrom, indexSweepAgain} {
		l.remove(tree.Path{name})
	}
	if hasHashed(l.records()) {
		l.queueSweep(hashedRange)
	}
	l.edit.Commit()
}
