package watch

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/tree"
)

// departures lists the entries that have lost a key, because they were deleted or got other values. The keys of an entry with
// a large set do not show its members, so each of its changes counts as a departure. An entry in a slice
// shows by its revision whether it has changed. Both together tell a watch which entries it must read from the history.
// The registry's mutex guards it.
type departures struct {
	job *account.Job
	// list has all departures after the revision after, oldest first. The history cannot extend it beyond floor.
	list         []departure
	after, floor uint64
	bytes        int64
	// moves has the keys of the departures in list that have a mover, by that field and oldest first.
	moves map[uint64][]uint64
	// extending admits one reader of the history at a time.
	extending turn
}

type departure struct {
	revision, key uint64
	entry         tree.Path
	// mover is the hash of entry if the router has seen it get other values, and otherwise 0.
	mover uint64
}

var entrySeed = maphash.MakeSeed()

// hashEntry never returns 0. A collision only makes a query examine a deletion in vain.
func hashEntry(entry tree.Path) uint64 {
	var h maphash.Hash
	h.SetSeed(entrySeed)
	for _, key := range entry {
		h.WriteString(key)
		h.WriteByte(0)
	}
	return h.Sum64() | 1
}

const (
	// A router keeps departureBytes for each route, and maxDepartureBytes in all.
	departureBytes, maxDepartureBytes = 8 << 10, 4 << 20
	// A watch lets the others continue after it has read extensionSteps changes, or for extensionTimeout.
	// They may need only newer changes, and it may be waiting for a peer.
	extensionSteps, extensionTimeout = 4096, 5 * time.Second
)

func (x *router) departureLimit() int64 {
	return min(int64(len(x.routes))*departureBytes, maxDepartureBytes)
}

// lacks reports whether key is not among the sorted keys.
func lacks(keys []uint64, key uint64) bool {
	_, found := slices.BinarySearch(keys, key)
	return !found
}

// newDeparture copies the keys of entry, which can point into the storage of its siblings.
func newDeparture(revision uint64, entry tree.Path, key uint64) departure {
	entry = slices.Clone(entry)
	for i := range entry {
		entry[i] = strings.Clone(entry[i])
	}
	return departure{revision: revision, key: key, entry: entry}
}

func (d departure) memory() int64 {
	bytes := 64
	if d.mover != 0 {
		bytes += 64
	}
	for _, key := range d.entry {
		bytes += 24 + len(key)
	}
	return int64(bytes)
}

// add appends a departure, and drops the oldest ones beyond limit bytes.
func (d *departures) add(one departure, limit int64) {
	d.list, d.bytes = append(d.list, one), d.bytes+one.memory()
	if one.mover != 0 {
		if d.moves == nil {
			d.moves = make(map[uint64][]uint64)
		}
		d.moves[one.mover] = append(d.moves[one.mover], one.key)
	}
	for d.bytes > limit {
		if mover := d.list[0].mover; len(d.moves[mover]) > 1 {
			d.moves[mover] = d.moves[mover][1:]
		} else {
			delete(d.moves, mover)
		}
		d.after, d.bytes = max(d.after, d.list[0].revision), d.bytes-d.list[0].memory()
		d.list[0], d.list = departure{}, d.list[1:]
	}
}

// restart forgets what has happened up to revision.
func (d *departures) restart(revision uint64) {
	d.list, d.moves, d.bytes, d.after = nil, nil, 0, revision
}

func (d *departures) charge() { d.job.Record(account.Watches, d.bytes) }

// departed returns the entries that have left rt after a revision, perhaps repeatedly. It reads the history if no
// other watch has done so. known is false if the router cannot tell, or the history no longer has that revision.
func (r *Registry) departed(ctx context.Context, session *history.Session, rt *route, after uint64) (entries []tree.Path, known bool) {
	oldest := max(session.Oldest(), session.Applied.Barrier())
	if after < oldest {
		return nil, false
	}
	for progress := true; ; {
		r.mu.Lock()
		d := rt.router.departures
		if known = d != nil && d.after <= after; known {
			for i := len(d.list) - 1; i >= 0 && d.list[i].revision > after; i-- {
				if _, found := slices.BinarySearch(rt.Keys, d.list[i].key); found {
					entries = append(entries, d.list[i].entry)
				}
			}
		}
		r.mu.Unlock()
		if known || d == nil || !progress || d.extending.take(ctx) != nil {
			return entries, known
		}
		progress = r.extend(ctx, session, rt.router, d, after, oldest)
		d.extending.end()
	}
}

// extend adds older departures to d, towards the revision after and not beyond oldest. It reports whether another call may get further.
func (r *Registry) extend(ctx context.Context, session *history.Session, x *router, d *departures, after, oldest uint64) bool {
	r.mu.Lock()
	from, floor, room := d.after, max(d.floor, oldest), x.departureLimit()-d.bytes
	full, behind := room < d.bytes, r.mu.tree.Revision()-min(after, r.mu.tree.Revision())
	r.mu.Unlock()
	if from <= after || after < floor || full {
		return false
	}
	// Each call first undoes the changes up to from. Going further than necessary keeps the calls few.
	older, err := x.readDepartures(ctx, session, after-min(behind/4, after-floor), from, room)
	r.mu.Lock()
	defer r.mu.Unlock()
	if d.after != from {
		return false
	}
	d.list, d.bytes = append(older.list, d.list...), d.bytes+older.bytes
	d.after, d.floor = older.after, max(d.floor, older.floor)
	d.charge()
	return err == nil
}

// readDepartures returns the departures up to revision, as far back to after as one turn and room bytes allow.
// They are valid after an error too.
func (x *router) readDepartures(ctx context.Context, session *history.Session, after, revision uint64, room int64) (departures, error) {
	ctx, cancel := context.WithTimeout(ctx, extensionTimeout)
	defer cancel()
	read, steps, more := departures{after: revision}, 0, true
	err := session.Backward(ctx, after, revision, history.Scope{x.path}, func(step history.Step) bool {
		list, bytes := read.list, read.bytes
		replaced := x.axis.KeyChanges(step.Before, step.After, func(entry tree.Path, from, to []uint64, large bool) {
			for _, key := range from {
				if (large || lacks(to, key)) && bytes <= room {
					list = append(list, newDeparture(step.Revision, entry, key))
					bytes += list[len(list)-1].memory()
				}
			}
		})
		switch steps++; {
		case replaced || step.Opaque || bytes > room && steps == 1:
			read.after, read.floor, more = step.Revision, step.Revision, false
		case bytes > room:
			read.after, more = step.Revision, false
		default:
			read.list, read.bytes, read.after, more = list, bytes, step.Revision-1, steps < extensionSteps
		}
		return more
	})
	if err == nil && more {
		read.after = after
	} else if errors.Is(err, errs.ErrCompacted) {
		read.floor = read.after
	}
	slices.Reverse(read.list)
	return read, err
}
