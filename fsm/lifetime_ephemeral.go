package fsm

import (
	"math"

	"example.com/gstate/tree"
)

// An ephemeral item is owned by the session of the node that wrote it. A session
// that owns items has a lease, which the node renews with KindRefresh and revokes
// with KindLeave. The lease covers only those items. When it ends, the session's
// sequence numbers and stored results (session.go) remain, and the next ephemeral
// write starts a new lease. A node that was unreachable for too long thus loses its
// ephemeral items but can still learn the outcome of its writes.

// sessionPrefix starts the key of a session's lifetime record. Item keys are
// hexadecimal, so they cannot collide with it.
const sessionPrefix = "s"

// makeEphemeral makes the command's session an owner of the item, replacing any
// other session.
func (d *Draft) makeEphemeral(o Operation) error {
	dependent, err := d.lifetimeAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	// Session keys sort after all item keys.
	for _, owner := range d.lifetimes.keysFrom(tree.Path{indexRecords, dependent.key, fieldOwners}, sessionPrefix, math.MaxInt) {
		if owner != sessionKey(d.session) {
			d.lifetimes.detachFrom(dependent, owner)
		}
	}
	session := d.lifetimes.ofSession(d.session)
	if ttl := uint64(o.Value.Int()); session.ttl != ttl {
		d.lifetimes.grantLease(session, ttl)
	}
	d.lifetimes.addOwner(dependent, session)
	return nil
}

// ofSession returns the session's lifetime record, creating it if necessary.
func (l lifetimeIndex) ofSession(session uint64) lifetime {
	key := sessionKey(session)
	if existing, ok := l.get(key); ok {
		return existing
	}
	// A session's lease always ends in a separate change, so successive records of one session get
	// different creation numbers.
	l.set(tree.Path{indexRecords, key, fieldCreated}, tree.IntValue(int64(l.edit.Revision()+1)))
	made, _ := l.get(key)
	return made
}

// refreshSession renews a session's lease and reports whether it has one. The lease
// ends once the session owns no items.
func (d *Draft) refreshSession(session uint64) bool {
	key := sessionKey(session)
	for _, dependent := range d.lifetimes.first(tree.Path{indexRecords, key, fieldDependents}, maxStaleChecks) {
		if item, ok := d.lifetimes.get(dependent); ok && !d.alive(item) {
			d.lifetimes.end(item, ReasonKeeper)
		}
	}
	held, ok := d.lifetimes.get(key)
	if ok {
		d.lifetimes.grantLease(held, held.ttl)
	}
	d.finishChange()
	return ok
}

// endSession revokes a session's lease and removes the items that it owns.
func (d *Draft) endSession(session uint64) {
	d.created, d.reasons = 0, 0
	backlog := d.hasBacklog()
	if held, ok := d.lifetimes.get(sessionKey(session)); ok {
		d.lifetimes.end(held, ReasonSession)
	}
	if !backlog {
		d.cascade()
	}
	d.finishChange()
}
