package fsm

import (
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Change describes one revision of the tree.
type Change struct {
	// Revision is the tree's revision after the change.
	Revision uint64
	// Reasons is the set of causes of the change.
	Reasons Reasons
	// Opaque reports a restore, a prepared revert, or a change that was too large for the journal. The encoding
	// of its write can be undone, but not redone; see tree.Internals.JournalDiff and [Change.Incomplete].
	Opaque bool
	// Writes lists the operations that modified the tree, in order. A union or
	// difference appears as a [tree.Edit.Splice].
	Writes []tree.Write
	Stamp
	// effects is nil if they are empty, as for most changes. It is immutable.
	effects *Effects
}

// Effects describes what a [Change] has done to lifetimes and recipes.
type Effects struct {
	// Expelled lists the items that were removed automatically, because a lease expired
	// or an owner went away.
	Expelled []Expelled
	// Temporary lists the removed items that had a lease or an owner with a lease, and the dependents
	// that were removed with them. It is empty below [protocol.StampLevel], and may be incomplete after
	// [Machine.DeferTemporary].
	Temporary []tree.Path
	// Bound lists the other removed items that had an owner or on-leave operations, except for those in Expelled. It is
	// empty below [protocol.BoundLevel], and may be incomplete after [Machine.DeferTemporary].
	Bound []tree.Path
	// Leased lists the permanent items that the change has both modified and given a lease or an owner.
	// It omits items that the change has created, as it does the entry of a lock.
	Leased []tree.Path
	// Recipes lists the recipes whose items the change has removed, and the sequences that it has overwritten.
	// A restore lists all recipes that existed before it.
	Recipes []Declaration
	// deferred is nil if Temporary and Bound are complete.
	deferred *deferredPaths
}

// count returns the total length of the lists, without what is deferred.
func (e Effects) count() int {
	return len(e.Expelled) + len(e.Temporary) + len(e.Bound) + len(e.Leased) + len(e.Recipes)
}

// Effects returns what the change has done to lifetimes and recipes. The caller must not modify the lists.
func (c Change) Effects() Effects {
	if c.effects == nil {
		return Effects{}
	}
	return *c.effects
}

// SetEffects replaces the effects of c, and leaves those of its copies alone.
func (c *Change) SetEffects(e Effects) {
	c.effects = nil
	if e.count() > 0 || e.deferred != nil {
		c.effects = new(e)
	}
}

// Incomplete reports an opaque change that cannot be undone either, because only the paths of some writes were
// recorded; see [tree.Write.Omitted]. There is none below [OutlineLevel].
func (c Change) Incomplete() bool {
	return c.Opaque && slices.ContainsFunc(c.Writes, tree.Write.Omitted)
}

// AllTemporary returns [Effects].Temporary together with the paths that [Machine.DeferTemporary] has left out. The first
// call takes time proportional to their number. It is safe for concurrent use.
func (c Change) AllTemporary() []tree.Path {
	e := c.Effects()
	if e.deferred == nil {
		return e.Temporary
	}
	return e.deferred.list().temporary
}

// AllBound is like [Change.AllTemporary], for [Effects].Bound.
func (c Change) AllBound() []tree.Path {
	e := c.Effects()
	if e.deferred == nil {
		return e.Bound
	}
	return e.deferred.list().bound
}

// Bytes estimates the memory retained by keeping c together with a tree from before
// it.
func (c Change) Bytes() int {
	bytes := 0
	if c.effects != nil {
		bytes = c.effects.count() * expelledBytes
		if c.effects.deferred != nil {
			bytes += c.effects.deferred.most * expelledBytes
		}
	}
	for _, write := range c.Writes {
		bytes += write.Bytes()
	}
	return bytes
}

// expelledBytes approximates the size of an Expelled without its keys, which the
// corresponding write accounts for.
const expelledBytes = 128

// Reason is the cause of a change or of an item's automatic removal.
type Reason uint8

const (
	// ReasonLease means that an item's lease expired.
	ReasonLease Reason = 1
	// ReasonSession means that the session that owned an ephemeral item expired or
	// left.
	ReasonSession Reason = 2
	// ReasonKeeper means that an item's owner (see [protocol.OpKeepWhile]) was removed.
	ReasonKeeper Reason = 3
	// ReasonWrite means a command with one operation.
	ReasonWrite Reason = 4
	// ReasonTransaction means a command with several operations.
	ReasonTransaction Reason = 5
	// ReasonRestore means that a backup was restored.
	ReasonRestore Reason = 6
)

// reasons holds the name of each Reason. Index 0 is unused.
var reasons = [...]string{
	ReasonLease: "lease", ReasonSession: "session", ReasonKeeper: "keeper", ReasonWrite: "write", ReasonTransaction: "transaction",
	ReasonRestore: "restore",
}

// String returns the reason's name, such as "lease".
func (r Reason) String() string {
	if r == 0 || int(r) >= len(reasons) {
		return fmt.Sprintf("reason(%d)", uint8(r))
	}
	return reasons[r]
}

// Reasons is a set of [Reason] values. The zero value is the empty set.
type Reasons uint8

// With returns the set r with more added.
func (r Reasons) With(more Reason) Reasons { return r | 1<<more }

// Has reports whether reason is in the set.
func (r Reasons) Has(reason Reason) bool { return r&(1<<reason) != 0 }

// List returns the names of the reasons in the set, in numeric order.
func (r Reasons) List() []string {
	var names []string
	for reason := ReasonLease; reason <= ReasonRestore; reason++ {
		if r.Has(reason) {
			names = append(names, reason.String())
		}
	}
	return names
}

// String returns the names separated by commas, such as "lease, keeper".
func (r Reasons) String() string { return strings.Join(r.List(), ", ") }

// reasonOf returns the reason for a change by a command with the given number of
// operations.
func reasonOf(operations int) Reason {
	if operations > 1 {
		return ReasonTransaction
	}
	return ReasonWrite
}

// changeEnd has the lengths of the journal and of Draft.expelled at the end of a change. Both may move
// until the draft is published, so a Change gets its parts of them only then.
type changeEnd struct{ writes, expelled uint32 }

// reserve preallocates for the changes of the given number of commands.
func (d *Draft) reserve(commands int) {
	tree.Internals.GrowJournal(d.edit, commands)
	d.changes, d.ends = slices.Grow(d.changes, commands), slices.Grow(d.ends, commands)
}

// countWrites returns how many journal entries to preallocate for the operations. The limit keeps operations
// that change nothing from retaining much memory.
func countWrites(operations []protocol.Operation) (n int) {
	for i := range operations {
		if !operations[i].Kind.SetsLifetime() {
			n++
		}
	}
	return min(n, 256)
}

// The journal retains the values of all changes until the state is published, so a large batch is
// published early, between entries. The commands of one entry can still write far more than their
// encoded size, so from OutlineLevel the draft records only the paths of large writes at its limit. Below that
// level it drops the journal. Watches then diff the trees, as they do after a snapshot.
const (
	defaultJournalLimit = 64 << 20
	// journalPublishShare is the limit divided by the size at which a batch is published.
	journalPublishShare = 4
	// largeCommandBytes is the size from which a command that exceeds the limit can still be undone.
	largeCommandBytes = 64 << 10
)

// keepJournal makes the draft record its changes, up to about limit bytes.
func (d *Draft) keepJournal(limit int64) {
	d.journalLimit = limit
	tree.Internals.KeepJournal(d.edit)
	tree.Internals.LimitJournal(d.edit, limit)
}

// journalOverflowed reports whether the edit has discarded its journal.
func (d *Draft) journalOverflowed() bool {
	return tree.Internals.JournalBytes(d.edit) > d.journalLimit && len(tree.Internals.Journal(d.edit)) == 0
}

// omittedWrites reports whether the journal has only the path of a write of the change that was just committed.
func (d *Draft) omittedWrites() bool {
	writes := tree.Internals.Journal(d.edit)
	if n := len(d.ends); n > 0 {
		writes = writes[min(int(d.ends[n-1].writes), len(writes)):]
	}
	return slices.ContainsFunc(writes, tree.Write.Omitted)
}

// noteChange records the change that was just committed.
func (d *Draft) noteChange(revision uint64, temporary temporaryList, leased []tree.Path, recipes []Declaration, opaque bool) {
	if opaque {
		tree.Internals.JournalDiff(d.edit, *d.whole)
		*d.whole, d.opaque = d.edit.Mark(), true
	} else if d.omittedWrites() {
		opaque, d.opaque = true, true
	}
	stamp := d.nextStamp()
	if d.journalOverflowed() {
		d.changes, d.ends, d.expelled = nil, nil, nil
		return
	}
	change := Change{Revision: revision, Reasons: d.reasons, Opaque: opaque, Stamp: stamp}
	change.SetEffects(Effects{Temporary: temporary.temporary, Bound: temporary.bound, deferred: temporary.deferred, Leased: leased, Recipes: recipes})
	d.changes = append(d.changes, change)
	d.ends = append(d.ends, changeEnd{uint32(len(tree.Internals.Journal(d.edit))), uint32(len(d.expelled))})
}

// listChanges returns the changes committed since the draft was created, including opaque ones, or nil
// if they were too large to keep. Change.Writes is filled only in the drafts that a [Machine] uses.
// The result may share memory with the draft.
func (d *Draft) listChanges() []Change {
	if d.journalOverflowed() {
		return nil
	}
	changes, journal := slices.Clip(d.changes), tree.Internals.Journal(d.edit)
	// Commands that changed nothing must not retain what reserve has allocated for them.
	sparse := cap(d.changes) / 4 * 3
	if len(changes) <= sparse {
		changes = append([]Change{}, changes...)
	}
	if len(journal) <= sparse {
		journal = slices.Clone(journal)
	}
	var begin changeEnd
	for i, end := range d.ends {
		changes[i].Writes = journal[begin.writes:end.writes]
		if begin.expelled < end.expelled {
			effects := changes[i].Effects()
			effects.Expelled = d.expelled[begin.expelled:end.expelled]
			changes[i].SetEffects(effects)
		}
		begin = end
	}
	return changes
}
