package fsm

import (
	"cmp"
	"encoding/binary"
	"io"
	"math"
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// indexStaged and the other constants here are the keys of a staged backup in the
// lifetime index:
//
//	staged.restore   the restore ID
//	staged.until     when the parts are dropped, in milliseconds on the clock
//	staged.parts.N   one part
//
// A backup is uploaded in parts (KindStage), so that no log entry is large enough
// to delay those behind it. The parts are replicated state, and are included in
// snapshots, until KindRestore joins them. There is one staging area: part 0 of
// another restore takes it over, and further parts of the first are rejected.
const indexStaged, stagedRestore, stagedUntil, stagedParts = "staged", "restore", "until", "parts"

var atStaged = tree.Path{indexStaged}

// stagingTTL is how long staged parts are kept without progress, in milliseconds on
// the replicated clock. In a cluster without leases, that clock advances only once
// a day.
const stagingTTL = 60 * 60 * 1000

// stage stores one part of a backup in the staging area.
func (d *Draft) stage(part protocol.Part, now uint64) protocol.Answer {
	id := tree.StringValue(strconv.FormatUint(part.Restore, 10))
	if existing, _ := d.lifetimes.edit.Get(atStaged.Child(stagedRestore)); !existing.Value().Equal(id) {
		if part.Number > 0 {
			return d.answerWith(protocol.CodeNotFound)
		}
		d.lifetimes.remove(atStaged)
		d.lifetimes.set(atStaged.Child(stagedRestore), id)
	}
	d.lifetimes.set(atStaged.Child(stagedUntil), tree.IntValue(int64(now+stagingTTL)))
	d.lifetimes.set(tree.Path{indexStaged, stagedParts, strconv.FormatUint(part.Number, 10)}, tree.BytesValue(part.Bytes))
	d.lifetimes.edit.Commit()
	return d.answerWith(protocol.CodeOK)
}

// dropStaged discards the parts of an abandoned restore.
func (l lifetimeIndex) dropStaged(now uint64) {
	if until, ok := l.edit.Get(atStaged.Child(stagedUntil)); ok && uint64(until.Value().Int()) <= now {
		l.remove(atStaged)
	}
}

// Staged returns the approximate size in bytes of the staged backup parts, or 0 if
// there are none.
func (s State) Staged() uint64 {
	staged, _ := s.Lives.Get(atStaged)
	return uint64(staged.Bytes())
}

// takeStaged evaluates the conditions of c, and returns its staged parts, or nil and the rejection. A
// complete set of parts is discarded in either case.
func (d *Draft) takeStaged(c protocol.Command) (io.Reader, protocol.Answer) {
	staged, _ := d.lifetimes.edit.Get(atStaged)
	source, complete := join(staged, c.Parts)
	if complete {
		d.lifetimes.remove(atStaged)
		d.lifetimes.edit.Commit()
	}
	if at, code, detail := d.evalConditions(c.Conditions); code != protocol.CodeOK {
		return nil, protocol.Answer{Code: code, At: at, Detail: detail, Revision: d.edit.Revision()}
	}
	return source, d.answerWith(protocol.CodeNotFound)
}

// applyStaged applies the staged operations. As for a restore, their cost is bounded by their size,
// which the leader has admitted.
func (d *Draft) applyStaged(c protocol.Command) protocol.Answer {
	staged, _ := d.lifetimes.edit.Get(atStaged)
	d.size = staged.Bytes()
	source, rejection := d.takeStaged(c)
	if source == nil {
		return rejection
	}
	section, err := readChecksummed(source, binary.MaxVarintLen64)
	for count, _ := binary.Uvarint(section); count > 0 && err == nil; count-- {
		section, err = readChecksummed(source, 2*MaxCommandBytes)
		one := protocol.Decoder{Rest: section}
		c.Operations = append(c.Operations, protocol.ReadList(&one, 1, protocol.DecodeOperation)...)
		err = cmp.Or(err, one.End())
	}
	if err != nil || protocol.ValidateOperations("operation", c.Operations, protocol.FromDecoder) != nil {
		return d.answerWith(protocol.CodeInvalid)
	}
	d.staged, d.cost.spent = true, math.MinInt64/2
	defer func() { d.staged = false }()
	return d.apply(&c.Transaction)
}

// restore replaces the state with the staged backup. p may be nil.
func (d *Draft) restore(c protocol.Command, p *Preparation, now uint64) protocol.Answer {
	source, rejection := d.takeStaged(c)
	if source == nil {
		return rejection
	}
	backup, err := p.backupFor(c.Parts, source)
	if err != nil || backup.Level() > levelIn(d.settings) { // a member of an earlier release cannot decode it
		return d.answerWith(protocol.CodeInvalid)
	}
	d.replaceState(backup, c, now)
	return d.answerWith(protocol.CodeOK)
}

// answerWith returns an Answer with only a code, which may be CodeOK, and the current
// revision.
func (d *Draft) answerWith(code protocol.Code) protocol.Answer {
	return protocol.Answer{Code: code, Revision: d.edit.Revision()}
}

// join returns a reader over the staged parts in order, or false if any is missing.
func join(staged tree.Item, parts protocol.Parts) (io.Reader, bool) {
	restore, _ := staged.Child(stagedRestore)
	list, _ := staged.Child(stagedParts)
	if restore.Value().Str() != strconv.FormatUint(parts.Restore, 10) || uint64(list.Len()) != parts.Count {
		return nil, false
	}
	readers := make([]io.Reader, 0, list.Len())
	for _, part := range list.Children() { // in numeric order
		readers = append(readers, part.Value().Reader())
	}
	return io.MultiReader(readers...), true
}

// replaceState replaces the state with a backup. Restoring the tree is one change, and
// removing the ephemeral items, with their cascades, is a second. Quotas at paths
// that the backup does not mention remain.
func (d *Draft) replaceState(b preparedBackup, c protocol.Command, now uint64) {
	var held []portableLifetime
	if c.Kind == protocol.KindRestoreAt {
		current := State{Tree: d.edit.Tree(), Lives: d.lifetimes.edit.Tree(), Clock: now, Level: levelIn(d.settings)}
		saved := b.Declarations() // before those of the current state are added
		b.Backup, held = current.preserveInto(b.Backup)
		b.Tree = current.continueSequences(b.Tree, saved, c.Point)
		b.Backup = current.keepPauses(b.Backup, saved)
	}
	records, _ := d.lifetimes.edit.Mark().Get(atRecords)
	declared, _ := d.lifetimes.edit.Mark().Get(atDeclared)
	for _, branch := range []string{indexRecords, indexNew, indexNext, indexDue, indexBeneath, indexEnded, protocol.IndexDeclared, indexSweeps} {
		d.lifetimes.remove(tree.Path{branch})
	}
	d.implied.onLeave = protocol.DeferredMemory{}
	if c.Kind == protocol.KindRestoreAt {
		tree.Internals.RestorePrepared(d.edit, b.restore, b.Tree, c.Point.Floor, c.Point.Foreign)
	} else {
		d.edit.Restore(b.Tree)
	}
	if d.whole != nil {
		d.reasons, d.removed.records = Reasons(0).With(ReasonRestore), records
		d.noteChange(d.edit.Revision(), d.removedTemporary(), nil, slices.Collect(declarations{declared}.all()), true)
		d.removed.reset()
		d.writeSetting(tree.Path{settingRestored}, tree.IntValue(int64(d.edit.Revision())))
		d.recordOrigin(b.Backup)
	}
	d.restored, d.created, d.reasons = true, 0, 0
	d.forgetQuotaBases(tree.Path{settingQuotaBases})
	orphans := d.reapplyLifetimes(held)
	for _, o := range slices.Concat(b.Lives, orphans) {
		if item, exists := d.edit.Get(o.Path); exists && o.Kind == protocol.OpDelete { // ephemeral, but without a record
			d.removed.temporary = append(d.removed.temporary, lifetime{path: o.Path, created: item.Created()})
		}
		// Operations from State.Lasting do not fail, and any others may be ignored.
		_, _ = d.operate(o)
	}
	d.cascade()
	d.endIdle()
	if d.removed.tracked && d.manyCursors() {
		d.dropMissingCursors()
	}
	d.finishChange()
}
