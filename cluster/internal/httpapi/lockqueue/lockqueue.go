// Package lockqueue waits for a lock in the layout of recipe.Mutex: the holder and each waiter own
// a leased child of the lock, and the oldest child holds it. The HTTP handler runs it on its node.
package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/lease"
	"example.com/gstate/tree"
)

// MinTTL and RefreshesPerTTL are those of package recipe, which a client must not import.
const MinTTL, RefreshesPerTTL = time.Second, lease.RenewalsPerTTL

// Entry is one entry of a lock's queue.
type Entry struct {
	Key     string
	Created uint64
	// Value is the entry's value if that is a string.
	Value string
}

// Compare orders entries by their turn. Entries that one write has created are ordered by key.
func Compare(a, b Entry) int {
	if a.Created == b.Created {
		return cmp.Compare(a.Key, b.Key)
	}
	return cmp.Compare(a.Created, b.Created)
}

// ErrMoved is the error of a refresh that was not applied, because the queue has changed.
var ErrMoved = errors.New("the entry ahead is gone")

// Store is the access to the cluster. Its writes return their revision.
type Store interface {
	// Insert creates the waiter's leased entry, and marks the lock to be deleted with its last entry.
	Insert(ctx context.Context, w Waiter) (uint64, error)
	// Refresh restarts the lease of the waiter's entry, which must have its Token unless that is 0. If
	// the waiter's Behind is set, the lease is WaitTTL, and the error is ErrMoved if that entry is gone.
	Refresh(ctx context.Context, w Waiter) (uint64, error)
	// List returns the children of lock at revision or later, in any order.
	List(ctx context.Context, lock tree.Path, revision uint64) ([]Entry, error)
	// AwaitDeletion returns a later revision at which the item at path does not exist.
	AwaitDeletion(ctx context.Context, path tree.Path, revision uint64) (uint64, error)
}

// Waiter is one attempt to acquire a lock.
type Waiter struct {
	// Entry is a child of the lock. Its key must be unique to the attempt, because waiters rely on
	// a deleted entry never reappearing. A repeated insert then finds its own entry.
	Entry tree.Path
	// Token is the revision that created the entry, or 0 if that is not known.
	Token uint64
	TTL   time.Duration
	Value tree.Value
	// WaitTTL, if not 0, replaces TTL until the waiter holds the lock, so that the entry of a client
	// that has gone away expires soon.
	WaitTTL time.Duration
	// Behind is the entry ahead, during a refresh with WaitTTL. While that entry exists, no duplicate of
	// the request can hold the lock, so the refresh cannot shorten a holder's lease.
	Behind *Entry
}

// Lock returns the path of the lock.
func (w Waiter) Lock() tree.Path { return w.Entry[:len(w.Entry)-1] }

// Acquire joins the queue, or refreshes the entry if it exists, and waits for its turn. It returns the
// fencing token. After wait it fails with api.CodeLocked, in a problem whose path and revision are the
// entry and its token. The entry stays in the queue after any error.
func (w Waiter) Acquire(ctx context.Context, s Store, wait time.Duration) (token uint64, err error) {
	deadline, refreshed := time.Now().Add(wait), time.Now()
	if w.WaitTTL != 0 {
		refreshed = time.Time{} // the entry may be that of an earlier request
	}
	var revision uint64
	if w.Token == 0 {
		revision, err = s.Insert(ctx, w)
	}
	if w.Token != 0 || errors.Is(err, tree.ErrExists) || errors.Is(err, api.CodeExists) {
		revision, err = s.Refresh(ctx, w)
	}
	for waited := false; err == nil; waited = true {
		var entries []Entry
		if entries, err = s.List(ctx, w.Lock(), revision); err != nil {
			break
		}
		own := slices.IndexFunc(entries, func(e Entry) bool { return e.Key == w.Entry[len(w.Entry)-1] })
		if own < 0 || w.Token != 0 && entries[own].Created != w.Token {
			return 0, &api.Problem{Code: api.CodeNotFound, Path: w.Entry.String(), Detail: "the queue entry is gone: its lease expired, or it was removed"}
		}
		w.Token = entries[own].Created
		ahead := entriesAhead(entries, own)
		switch {
		case len(ahead) == 0 && (waited || w.WaitTTL != 0): // the holder starts with a whole TTL
			_, err = s.Refresh(ctx, w)
			return w.Token, err
		case len(ahead) == 0:
			return w.Token, nil
		case !time.Now().Before(deadline):
			return 0, w.locked(ahead)
		}
		// Each waiter watches only its predecessor, so a release wakes one of them.
		predecessor := slices.MaxFunc(ahead, Compare)
		due := refreshed.Add(cmp.Or(w.WaitTTL, w.TTL) / RefreshesPerTTL)
		watching, cancel := context.WithTimeout(ctx, min(time.Until(due), time.Until(deadline)))
		gone, failure := s.AwaitDeletion(watching, w.Lock().Child(predecessor.Key), revision)
		if revision = max(revision, gone); watching.Err() == nil || ctx.Err() != nil {
			err = failure
		} else if due.Before(deadline) {
			sent := time.Now()
			if revision, err = w.keepPlace(ctx, s, predecessor); errors.Is(err, ErrMoved) {
				err = nil
			} else {
				refreshed = sent
			}
		}
		cancel()
	}
	return 0, err
}

// entriesAhead returns the entries whose turn comes before that of entries[own], in any order. It overwrites entries.
func entriesAhead(entries []Entry, own int) []Entry {
	self := entries[own]
	return slices.DeleteFunc(entries, func(e Entry) bool { return Compare(e, self) >= 0 })
}

// keepPlace refreshes the entry of a waiter that is behind another entry.
func (w Waiter) keepPlace(ctx context.Context, s Store, ahead Entry) (uint64, error) {
	if w.WaitTTL != 0 {
		w.Behind = &ahead
	}
	return s.Refresh(ctx, w)
}

// locked returns the error for a wait that has ended behind the given entries.
func (w Waiter) locked(ahead []Entry) error {
	holder := slices.MinFunc(ahead, Compare)
	detail := fmt.Sprintf("held by %.400s", cmp.Or(holder.Value, holder.Key))
	if len(ahead) > 1 {
		detail += fmt.Sprintf(", with %d more waiting ahead", len(ahead)-1)
	}
	return &api.Problem{Code: api.CodeLocked, Path: w.Entry.String(), Revision: w.Token, Detail: detail}
}
