package turns

import (
	"context"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/tree"
)

// Attempt describes a call's next attempt.
type Attempt struct {
	// Reads has the keys that the previous attempt read, which the next one will probably read too.
	Reads []tree.Path
	// First reports that the attempt can follow no other write.
	First bool
	// Update reports that the call reads and writes only Item.
	Update bool
	Item   tree.Path
	// Took is how long the call's function ran the last time.
	Took time.Duration
}

// Forecast is what a turn's earlier calls will make of the tree, unless their writes fail. It is immutable.
type Forecast struct {
	// Committed is the node's tree at the start of the turn, and Expected is that tree with the writes.
	Committed, Expected *tree.Tree
	// updated has the version that each update has left, oldest first.
	updated versions
}

// Admits reports whether an attempt is worth making after the turn's earlier writes.
func (f Forecast) Admits(a Attempt) bool {
	return f.Expected == f.Committed || !a.First && (f.FollowsUpdates(a) || !slices.ContainsFunc(a.Reads, f.changes))
}

// FollowsUpdates reports whether an attempt updates an item that earlier updates of the same item have
// changed, and no other write. Only such an attempt may run on Expected.
func (f Forecast) FollowsUpdates(a Attempt) bool {
	if !a.Update {
		return false
	}
	for _, v := range slices.Backward(f.updated) {
		if v.key.Equal(a.Item) {
			return !versions{v}.changedIn(f.Expected)
		}
	}
	return false
}

// changes reports whether the pending writes change a key.
func (f Forecast) changes(key tree.Path) bool {
	revision := tree.Item.Newest
	if last := len(key) - 1; last >= 0 && key[last] == childList {
		key, revision = key[:last], tree.Item.Modified
	}
	before, _ := f.Committed.Get(key)
	after, _ := f.Expected.Get(key)
	return revision(before) != revision(after)
}

// after returns the forecast that includes the write of a, which leaves the tree next.
func (f Forecast) after(a Attempt, next *tree.Tree) Forecast {
	if f.Expected = next; a.Update && f.changes(a.Item) {
		item, _ := next.Get(a.Item)
		f.updated = append(f.updated, version{a.Item, item.Newest()})
	}
	return f
}

// Slot is one call's part of a turn.
type Slot struct {
	Forecast

	attempt Attempt
	writes  *outbox.Group
	// passed receives the tree that the call's write will leave, or nil. retried receives whether the
	// call needs another attempt. Both are buffered.
	passed  chan *tree.Tree
	retried chan bool
	// reads is the argument of Write.
	reads []tree.Path
}

// Write returns the context for the call's write, which will leave the tree next and has read the given
// keys. The next call starts when that write reaches the outbox, which sends it with the others of the turn.
func (s *Slot) Write(ctx context.Context, next *tree.Tree, reads []tree.Path) context.Context {
	s.reads = reads
	return s.writes.Join(ctx, func() { s.pass(next) })
}

// Pass lets the next call start, if this one writes nothing.
func (s *Slot) Pass() { s.pass(nil) }

func (s *Slot) pass(next *tree.Tree) {
	select {
	case s.passed <- next:
	default:
	}
}
