package fsm

import (
	"fmt"
	"math"
	"math/bits"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// An ephemeral item is owned by the session of the node that wrote it. A session
// that owns items has a lease, which the node renews with KindRefresh and revokes
// with KindLeave. The lease covers only those items. When it ends, the session's
// sequence numbers and stored results (session.go) remain, and the next ephemeral
// write starts a new lease. A node that was unreachable for too long thus loses its
// ephemeral items but can still learn the outcome of its writes.
//
// From LeasePerTTLLevel on, a session has one record and lease for each TTL among its items, and
// a refresh renews them all. Below that level it has one, with the TTL of its latest OpEphemeral.

// maxExactTTLs bounds the cost of a refresh. A session with that many leases rounds further TTLs
// up to roundedTTLBits significant bits, which adds at most an eighth to a TTL.
const maxExactTTLs, roundedTTLBits = 64, 4

// sessionPrefix starts the key of a session's lifetime record. See lifetime_key.go.
const sessionPrefix = "s"

// makeEphemeral makes the command's session an owner of the item, replacing any
// other session.
func (d *Draft) makeEphemeral(o protocol.Operation) error {
	dependent, err := d.lifetimeAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	key, ttl := sessionKey(d.session), uint64(o.Value.Int())
	if d.level >= protocol.LeasePerTTLLevel {
		key, ttl = d.leaseFor(ttl)
	}
	// Session keys sort after all item keys.
	for _, owner := range d.lifetimes.keysFrom(tree.Path{indexRecords, dependent.key, fieldOwners}, sessionPrefix, math.MaxInt) {
		if owner != key {
			d.lifetimes.detachFrom(dependent, owner)
		}
	}
	session := d.lifetimes.ofSession(key)
	// A lease that has seen a tick would end less than ttl after this write.
	_, fresh := d.lifetimes.edit.Get(tree.Path{indexNew, key})
	if session.ttl != ttl || d.level >= protocol.LeasePerTTLLevel && !fresh {
		d.lifetimes.grantLease(session, ttl)
	}
	d.lifetimes.addOwner(dependent, session)
	return nil
}

// leaseFor returns the record key and the TTL of the current session's lease for an item with ttl.
func (d *Draft) leaseFor(ttl uint64) (key string, granted uint64) {
	// The fixed width makes the shortest TTL sort first.
	keyOf := func(ttl uint64) string { return fmt.Sprintf("%s-%014d", sessionKey(d.session), ttl) }
	if _, exists := d.lifetimes.get(keyOf(ttl)); !exists {
		d.cost.charge(2 * protocol.RecordCost)
		if len(d.lifetimes.leasesOf(d.session, maxExactTTLs)) == maxExactTTLs {
			step := uint64(1) << max(bits.Len64(ttl)-roundedTTLBits, 0)
			ttl = min((ttl+step-1)/step*step, MaxLease)
		}
	}
	return keyOf(ttl), ttl
}

// sessionRecords returns the keys of a session's first n records among all records: the one from below
// LeasePerTTLLevel if there is one, and then the others by ascending TTL.
func sessionRecords(all tree.Item, session uint64, n int) (keys []string) {
	first := sessionKey(session)
	for key := range all.ChildrenFrom(all.Position(first)) {
		if owner, _, _ := strings.Cut(key, "-"); owner != first || len(keys) == n {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// leasesOf is sessionRecords for the current state of the index.
func (l lifetimeIndex) leasesOf(session uint64, n int) []string {
	all, _ := l.edit.Get(atRecords)
	return sessionRecords(all, session, n)
}

// ofSession returns the lifetime record of a session with the given key, creating it if necessary.
func (l lifetimeIndex) ofSession(key string) lifetime {
	if existing, ok := l.get(key); ok {
		return existing
	}
	// A session's lease always ends in a separate change, so successive records of one session get
	// different creation numbers.
	l.set(tree.Path{indexRecords, key, fieldCreated}, tree.IntValue(int64(l.edit.Revision()+1)))
	made, _ := l.get(key)
	return made
}

// refreshSession renews a session's leases and reports whether it has one. A lease
// ends once it covers no items.
func (d *Draft) refreshSession(session uint64) (leased bool) {
	for _, key := range d.lifetimes.leasesOf(session, math.MaxInt) {
		for _, dependent := range d.lifetimes.first(tree.Path{indexRecords, key, fieldDependents}, maxStaleChecks) {
			if item, ok := d.lifetimes.get(dependent); ok && !d.alive(item) {
				d.lifetimes.end(item, ReasonKeeper)
			}
		}
		if held, ok := d.lifetimes.get(key); ok {
			d.lifetimes.grantLease(held, held.ttl)
			leased = true
		}
	}
	d.finishChange()
	return leased
}

// endSession revokes a session's leases and removes the items that it owns.
func (d *Draft) endSession(session uint64) {
	d.created, d.reasons = 0, 0
	backlog := d.hasBacklog()
	for _, key := range d.lifetimes.leasesOf(session, math.MaxInt) {
		held, _ := d.lifetimes.get(key)
		d.lifetimes.end(held, ReasonSession)
	}
	if !backlog {
		d.cascade()
	}
	d.finishChange()
}
