package fsm

import (
	"math"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The estimates in this file measure a state, and those in protocol/memory_price.go what a command adds. They let
// a leader reject a command before proposing it. They play no part in applying commands, but all
// members must agree on those in this file; see MemoryModel.

// Memory returns the approximate heap size in bytes of the items, their lifetimes, the quotas and the
// cursors, by [tree.Item.Memory]. On-leave operations count with what they will build, so the
// result does not grow when they run, or when a lease starts. Memory excludes sessions, keys and staged
// backup parts (see [State.Staged]), takes constant time, and is the same on every replica.
func (s State) Memory() int64 { return s.MemoryUnder(protocol.OwnModel) }

// impliedMemory is the part of State.Memory that the sizes of the trees do not show. It is derived
// from their content, so snapshots and checkpoints do not include it.
type impliedMemory struct {
	// OnLeave is the sum of OnLeaveMemory over the records and the queue of cascades.
	onLeave protocol.DeferredMemory
	// quotas is the sum of parsedQuotaMemory.
	quotas int64
}

// measureImplied computes what a Draft maintains incrementally.
func (s State) measureImplied() (m impliedMemory) {
	for _, at := range []tree.Path{atRecords, atEnded} {
		list, _ := s.Lives.Get(at)
		for _, entry := range list.Children() {
			onLeave, _ := entry.Child(fieldOnLeave)
			m.onLeave.Add(protocol.OnLeaveMemory(onLeave.Value().Bytes()))
		}
	}
	for _, quota := range s.Quotas() {
		m.quotas += parsedQuotaMemory(quota.Path)
	}
	return m
}

// dueFieldMemory is the exact memory of the field that a record gets when its lease starts.
var dueFieldMemory = tree.Internals.EstimateMemory(1, len(fieldDue)+8)

// listedLeaseMemory returns the memory of a lease beside its record, before and after it starts.
func listedLeaseMemory(level protocol.Level) (waiting, running int64) {
	if level >= protocol.OrderedLevel {
		return protocol.OrderedScheduleMemory, protocol.OrderedScheduleMemory
	}
	return dueFieldMemory + protocol.ScheduleMemory, protocol.ScheduleMemory
}

// indexMemory returns the memory of the lifetime index, given its root. A lease counts the same
// before and after it starts, and whether or not it shares its expiry time or is packed.
func indexMemory(root tree.Item, level protocol.Level) (memory int64) {
	waiting, running := listedLeaseMemory(level)
	for name, list := range root.Children() {
		switch name {
		case indexStaged, indexKeys, indexSweeps, indexSwept:
		case indexNew, indexNext:
			memory += int64(list.Len()) * waiting
		case indexDue:
			memory += int64(list.Count()-list.Len()) * running
		default:
			memory += tree.Internals.UnpackedMemory(list)
		}
	}
	return memory
}

// rulesMemory returns the memory of the quotas and cursors in a settings tree, which may be nil.
func rulesMemory(settings *tree.Tree) int64 {
	if settings == nil {
		return 0
	}
	quotas, _ := settings.Root().Child(settingQuotas)
	cursors, _ := settings.Root().Child(settingCursors)
	return tree.Internals.UnpackedMemory(quotas) + tree.Internals.UnpackedMemory(cursors)
}

// parsedQuotaMemory returns the memory of a quota beside its entry in the settings.
func parsedQuotaMemory(path tree.Path) int64 { return protocol.SizeOfPath(path).ParsedQuota() }

// Memory estimates what [State.Memory] will be after b is restored into an empty cluster. It builds
// the backup's lifetimes, so it takes time and memory in proportion to them.
func (b Backup) Memory() int64 {
	return restoredMemory(protocol.KnownLevel, b, nil, noSettings, math.MaxInt64)
}

// RestoredMemory is like [Backup.Memory], but includes what a restore keeps of s: its quotas and
// cursors and, from feature level 3 on, its leased and ephemeral items. It may stop early with any
// result above limit.
func (s State) RestoredMemory(b Backup, limit int64) int64 {
	var held []portableLifetime
	if s.Level >= protocol.KindRestoreAt.Level() {
		b.Lives = slices.Clone(b.Lives)
		b, held = s.preserveInto(b)
	}
	return restoredMemory(s.Level, b, held, s.Settings, limit)
}

// restoredMemory builds the lifetimes of a restored state at a level and returns its memory, or any result above
// limit. It neither removes ephemeral items nor runs on-leave operations, which can only free memory.
func restoredMemory(level protocol.Level, b Backup, held []portableLifetime, settings *tree.Tree, limit int64) int64 {
	s := State{Tree: b.Tree, Lives: tree.New(), Settings: settings, Level: min(max(level, protocol.RemovalLevel), protocol.KnownLevel)}
	s.implied = s.measureImplied()
	d := s.draft()
	d.reapplyLifetimes(held)
	memory := func() int64 {
		index, _ := d.lifetimes.edit.Get(nil)
		return treeMemory(protocol.OwnModel, b.Tree, d.implied.onLeave) + indexMemory(index, s.Level) + rulesMemory(d.settings) + d.implied.quotas
	}
	for _, o := range b.Lives {
		if o.Kind == protocol.OpDelete {
			continue
		}
		_, _ = d.operate(o)
		if memory() > limit { // a restore ignores errors too
			break
		}
	}
	return memory()
}

// DiskFull returns the result for a command that the leader rejected because too few voters have
// disk space.
func DiskFull() protocol.Answer { return (&QuotaError{What: protocol.QuotaDisk}).Rejection() }
