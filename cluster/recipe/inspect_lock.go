package recipe

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// LockStatus describes a [Mutex], an [RWMutex], an [Election] or a [Semaphore].
type LockStatus struct {
	// Holding and Waiting count all entries.
	Holding, Waiting int
	// Limit is the number of a semaphore's permits. It is 0 for a lock, and if the stored number is malformed.
	Limit int
	// Entries has the first entries: the holders, and then the waiters in order.
	Entries []LockEntry

	declaration cluster.Declaration
}

// LockEntry is a holder or a waiter.
type LockEntry struct {
	// Key is the last key of [Held.Path], and Token is [Held.Token].
	Key   string
	Token uint64
	// Holds reports that the entry is a holder, and Shared that it is from [RWMutex.RLock].
	Holds, Shared bool
	// Value is the entry's value, such as that of a candidate.
	Value tree.Item
	// TTL is the rest of the entry's lease.
	TTL time.Duration
	// Owner is the author of the entry. Since is when a holder got the lock, or when a waiter began to wait.
	// Only [Inspector.Attribute] sets them.
	Owner string
	Since time.Time
}

// lockLine has the entries of a lock or a semaphore.
type lockLine struct {
	// parent is the item at path, which has the entries.
	path   tree.Path
	parent tree.Item
	// entries is ordered by age. The first holding of them are the holders.
	entries        []tree.Item
	holding, limit int
}

// lineOf reads the item of a declared lock or semaphore.
func lineOf(node Node, d cluster.Declaration, item tree.Item) lockLine {
	l := lockLine{path: d.Path, parent: item}
	if d.Kind == KindSemaphore {
		limit, _ := item.Child("limit")
		l.path, l.limit = d.Path.Child("line"), int(min(max(limit.Value().Int(), 0), math.MaxInt))
		l.parent, _ = item.Child("line")
	}
	for _, entry := range l.parent.Children() {
		if d.Class != cluster.ClassLive || isEntry(node, l.path, entry) {
			l.entries = append(l.entries, entry)
		}
	}
	slices.SortStableFunc(l.entries, func(a, b tree.Item) int { return cmp.Compare(a.Created(), b.Created()) })
	for l.holding < len(l.entries) && isReader(l.entries[l.holding]) {
		l.holding++
	}
	l.holding = min(max(l.holding, l.limit, 1), len(l.entries))
	return l
}

func isReader(entry tree.Item) bool { return entry.IsLeaf() && entry.Value().Str() == reading }

// lastToken returns the highest token of a holder, or 0.
func (l lockLine) lastToken() uint64 {
	if l.holding == 0 {
		return 0
	}
	return l.entries[l.holding-1].Created()
}

func (in *Inspector) lockStatus(d cluster.Declaration, limit int) *LockStatus {
	item, _ := in.tree.Get(d.Path)
	l := lineOf(in.node, d, item)
	in.visited += len(l.entries)
	status := &LockStatus{Holding: l.holding, Waiting: len(l.entries) - l.holding, Limit: l.limit, declaration: d}
	for i, entry := range l.entries[:min(max(limit, 0), len(l.entries))] {
		ttl, _ := in.node.Lease(l.path.Child(entry.Key()))
		status.Entries = append(status.Entries, LockEntry{
			Key: entry.Key(), Token: entry.Created(), Holds: i < l.holding, Shared: isReader(entry), Value: entry, TTL: ttl,
		})
	}
	return status
}

func (s *LockStatus) summary() string {
	held := "held"
	switch {
	case s.Holding == 0:
		held = "free"
	case s.Limit > 0:
		held = fmt.Sprintf("%d of %d held", s.Holding, s.Limit)
	case s.Holding > 1:
		held = fmt.Sprintf("held by %d readers", s.Holding)
	}
	return summarize(held, unlessZero(s.Waiting, "waiting"))
}

// Attribute sets Owner and Since in the entries of locks that [Inspector.State] has returned. Locks store neither, so
// Attribute reads the history, and leaves a field zero if the history no longer has the change.
//
// For a holder that may have waited, it takes time proportional to the cluster's changes since the holder's turn came.
// It does that part last, and returns with what it has found when ctx is done.
func (in *Inspector) Attribute(ctx context.Context, locks ...*LockStatus) {
	waited := make([][]*LockEntry, len(locks))
	for n, lock := range locks {
		item, _ := in.tree.Get(lock.declaration.Path)
		for i := 0; i < len(lock.Entries) && ctx.Err() == nil; i++ {
			e := &lock.Entries[i]
			e.Since, e.Owner, _ = in.node.Origin(ctx, e.Token)
			if e.Holds && e.Token != item.Created() && e.Token != item.Newest() {
				e.Since, waited[n] = time.Time{}, append(waited[n], e)
			}
		}
	}
	for n, holders := range waited {
		if len(holders) > 0 && ctx.Err() == nil {
			in.dateHolders(ctx, locks[n].declaration, holders)
		}
	}
}

// dateHolders finds the change with which each of the holders, which are in order, got the lock.
func (in *Inspector) dateHolders(ctx context.Context, d cluster.Declaration, holders []*LockEntry) {
	item, _ := in.tree.Get(d.Path)
	for change, err := range in.node.History(ctx, d.Path, item.Newest()+1) {
		if err != nil || ctx.Err() != nil {
			return
		}
		for last := lineOf(in.node, d, change.Old).lastToken(); holders[len(holders)-1].Token > last; {
			holders[len(holders)-1].Since = change.Time
			if holders = holders[:len(holders)-1]; len(holders) == 0 {
				return
			}
		}
	}
}
