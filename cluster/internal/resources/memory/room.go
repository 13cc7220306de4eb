package memory

import (
	"time"

	"example.com/gstate/fsm"
)

// minRoom lets a few hundred clients coordinate under the smallest budget.
const minRoom = 1 << 20

// Room is the memory that coordination (fsm.Coordination) may use beyond Limit. One container may have
// half of it, so that a busy lock does not keep other locks out.
func (u Usage) Room() int64 { return max(max(u.Limit, u.State)/16, min(minRoom, u.Limit/2)) }

// room tracks how much of Usage.Room is taken while the state is above Limit + Room, as it can be
// after an upgrade or after a budget was lowered. The size of the state then says nothing about the
// room, so the leader measures what coordination itself uses. Leased entries are measured in the state,
// so the next leader finds the same figure. Only permanent items, such as a first cursor, are
// forgotten with the leader.
type room struct {
	// term and limit are those under which the other fields were measured.
	term  uint64
	limit int64
	// leased is the size of the entries at the last measurement, and rest the size of everything else.
	leased, rest int64
	// permanent is the growth of rest that coordination has caused, less what was removed since.
	permanent int64
	// admitted is the most that coordination can have added since the last measurement.
	admitted int64
	// index is the log index of the last measurement, or 0. next is the earliest time for another.
	index uint64
	next  time.Time
}

// follow forgets the measurements if the state may have grown for other reasons than coordination.
func (r *room) follow(state fsm.State, u Usage) {
	if u.State <= u.Limit || r.term != state.Term || r.limit != u.Limit {
		*r = room{term: state.Term, limit: u.Limit}
	}
}

// take reports whether the write c may add needs bytes beyond Limit, and if so counts them. pending is
// the most that the admitted commands which state does not include yet can add.
func (r *room) take(c fsm.Coordination, state fsm.State, u Usage, pending, needs int64) bool {
	share := u.Room() / 4 * int64(c.Quarters)
	// The pending commands may all add to the same container.
	if c.Memory+pending >= u.Room()/2 || needs > u.Room()/2 {
		return false
	}
	if u.State+pending+needs <= u.Limit+share {
		return true
	}
	fits := func() bool { return r.index > 0 && r.leased+r.permanent+r.admitted+needs <= share }
	if !fits() {
		r.measure(state, u, pending)
	}
	if !fits() {
		return false
	}
	r.admitted += needs
	return true
}

// measure brings the figures up to date with state. A measurement visits every lifetime, so it is skipped
// unless it can reveal much, or takes at most a tenth of the time.
func (r *room) measure(state fsm.State, u Usage, pending int64) {
	began := time.Now()
	if r.index == state.Index && r.admitted <= pending || r.admitted < u.Room()/4 && began.Before(r.next) {
		return
	}
	leased := state.CoordinationMemory(u.Room() / 2)
	rest := state.Memory() - leased
	r.permanent = max(0, r.permanent+min(r.admitted, rest-r.rest))
	r.leased, r.rest, r.admitted, r.index = leased, rest, min(r.admitted, pending), state.Index
	r.next = began.Add(10 * time.Since(began))
}
