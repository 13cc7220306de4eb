package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// session is the replicated identity of one running node, with the results that the
// node may still ask for. It follows section 6.3 of the Raft dissertation, with a
// window of sequence numbers because a node has many commands in flight.
type session struct {
	id uint64
	// lastIndex is the log index of the session's last command. lastActive is the time of that
	// command on the replicated clock.
	lastIndex, lastActive uint64
	// floor is the sequence number of the first slot. Results below it are discarded.
	floor uint64
	// answers holds one slot for each sequence number from floor on.
	answers []slot
	// epoch is the table epoch in which this copy was created. A session from an older epoch may be
	// shared with a snapshot, and is copied before it is modified.
	epoch uint64
}

// slot holds the result for one sequence number, once the command has been applied or cancelled.
type slot struct {
	answered bool
	answer   protocol.Answer
	// packed replaces answer if it has many results: it is the encoded answer. As values, the results
	// can take eight times the size of their command, and the limit on the commands in flight
	// would not bound them well.
	packed string
}

// unpackedResults is the most results that a slot holds as values.
const unpackedResults = 16

// slotOf returns a slot that holds a.
func slotOf(a protocol.Answer) slot {
	if len(a.Results) <= unpackedResults {
		return slot{answered: true, answer: a}
	}
	return slot{answered: true, packed: string(protocol.AppendAnswer(nil, a))}
}

// result returns the answer that s holds.
func (s slot) result() protocol.Answer {
	if s.packed == "" {
		return s.answer
	}
	return protocol.DecodeAnswer(&protocol.Decoder{Rest: []byte(s.packed)})
}

// sessionTable holds all sessions. Only the apply goroutine uses it; freeze
// provides an immutable view for snapshots.
type sessionTable struct {
	sessions map[uint64]*session
	// last is the most recently assigned session ID, which is also the highest.
	last uint64
	// now is the replicated clock.
	now uint64
	// epoch counts the calls of freeze. No snapshot refers to a session owned by the
	// current epoch.
	epoch uint64
}

func newSessionTable() *sessionTable {
	return &sessionTable{sessions: make(map[uint64]*session)}
}

// open adds a session and returns its ID. A full table first evicts the least
// recently used session.
//
// The ID is derived from the log index, which is never reused even if the table is
// reset to an earlier state. Otherwise a node could share its ID with a new session
// and receive that session's results.
func (t *sessionTable) open(index uint64, capacity int) uint64 {
	if len(t.sessions) >= capacity {
		delete(t.sessions, t.oldest())
	}
	t.last = max(t.last+1, index*protocol.SessionsPerEntry)
	t.sessions[t.last] = &session{id: t.last, lastIndex: index, lastActive: t.now, floor: 1, epoch: t.epoch}
	return t.last
}

// skipTo makes all further IDs higher than the given time in microseconds. A cluster that replaces
// a lost one repeats its log indexes, and must not resolve the lost cluster's writes with its own results.
func (t *sessionTable) skipTo(micros uint64) { t.last = max(t.last, micros) }

// tick sets the clock and expires the sessions that were idle for SessionTTL.
func (t *sessionTable) tick(now uint64) {
	t.now = now
	maps.DeleteFunc(t.sessions, func(_ uint64, s *session) bool { return now-s.lastActive >= protocol.SessionTTL })
}

// oldest returns the ID of the least recently used session.
func (t *sessionTable) oldest() uint64 {
	return slices.MinFunc(slices.Collect(maps.Values(t.sessions)), compareUse).id
}

// trim evicts the least recently used sessions until no more than the given number remain. It skips
// the sessions for which the callback returns true.
func (t *sessionTable) trim(limit int, exempt func(session uint64) bool) {
	for _, s := range slices.SortedFunc(maps.Values(t.sessions), compareUse) {
		if len(t.sessions) > limit && !exempt(s.id) {
			delete(t.sessions, s.id)
		}
	}
}

// compareUse orders sessions by last use. Ties are broken by ID, because map
// iteration order is not deterministic.
func compareUse(a, b *session) int {
	return cmp.Or(cmp.Compare(a.lastIndex, b.lastIndex), cmp.Compare(a.id, b.id))
}

// claim returns the result slot for a command and advances the session's floor. The
// slot is valid if the code is CodeOK. If it already holds a result, the command is
// a retry.
func (t *sessionTable) claim(h protocol.Header, index uint64) (*slot, protocol.Code) {
	s := t.mutable(h.Session)
	if s == nil {
		return nil, protocol.CodeUnknownSession
	}
	if h.Floor == 0 || h.Sequence < h.Floor || h.Sequence-h.Floor >= protocol.MaxWindow {
		return nil, protocol.CodeInvalid
	}
	s.lastIndex, s.lastActive = index, t.now
	s.advanceFloor(h.Floor)
	return s.slot(h.Sequence)
}

// AnswerOf returns the stored result of a command, if the machine has applied the command and still retains the result.
// It must not be called concurrently with the methods that apply entries. It is exported for gstate's own packages.
func (m *Machine) AnswerOf(session, sequence uint64) (answer protocol.Answer, found bool) {
	s := m.sessions.sessions[session]
	if s == nil || sequence < s.floor || sequence-s.floor >= uint64(len(s.answers)) {
		return protocol.Answer{}, false
	}
	stored := &s.answers[sequence-s.floor]
	return stored.result(), stored.answered
}

// touch records activity in a session.
func (t *sessionTable) touch(session, index uint64) {
	if s := t.mutable(session); s != nil {
		s.lastIndex, s.lastActive = index, t.now
	}
}

// find is like claim, for KindResolve. It changes neither the session's floor nor
// its last use.
func (t *sessionTable) find(h protocol.Header) (*slot, protocol.Code) {
	s := t.mutable(h.Session)
	switch {
	case s == nil:
		return nil, protocol.CodeUnknownSession
	case h.Floor != 0 || h.Sequence == 0:
		return nil, protocol.CodeInvalid
	case h.Sequence >= s.floor+protocol.MaxWindow:
		return nil, protocol.CodeUnknownSession // beyond the window, so never sent
	}
	return s.slot(h.Sequence)
}

// slot returns the slot for a sequence number, extending the window if necessary.
func (s *session) slot(sequence uint64) (*slot, protocol.Code) {
	if sequence < s.floor {
		return nil, protocol.CodeAnswered
	}
	position := sequence - s.floor
	if position >= protocol.MaxWindow {
		return nil, protocol.CodeInvalid
	}
	for uint64(len(s.answers)) <= position {
		s.answers = append(s.answers, slot{})
	}
	return &s.answers[position], protocol.CodeOK
}

// mutable returns a session that may be modified, copying it if a snapshot shares it.
// It returns nil for an unknown ID.
func (t *sessionTable) mutable(id uint64) *session {
	s := t.sessions[id]
	if s == nil || s.epoch == t.epoch {
		return s
	}
	own := *s
	own.epoch = t.epoch
	own.answers = slices.Clone(s.answers)
	t.sessions[id] = &own
	return &own
}

// advanceFloor advances the floor and discards the results below it.
func (s *session) advanceFloor(floor uint64) {
	if floor <= s.floor {
		return
	}
	drop := min(floor-s.floor, uint64(len(s.answers)))
	if rest := s.answers[drop:]; uint64(len(rest)) > 4*drop {
		clear(s.answers[:drop]) // the array would keep their results alive
		s.answers = rest
	} else {
		s.answers = slices.Delete(s.answers, 0, int(drop)) // moves few slots and reuses the capacity
	}
	s.floor = floor
}

// freeze returns an immutable view of the sessions, sorted by ID. Later changes are
// made to copies. Its cost depends on the number of sessions, not on their stored
// results.
func (t *sessionTable) freeze() frozenSessions {
	t.epoch++
	return frozenSessions{last: t.last, sessions: t.sorted()}
}

// sorted returns the sessions, sorted by ID.
func (t *sessionTable) sorted() []*session {
	return slices.SortedFunc(maps.Values(t.sessions), func(a, b *session) int {
		return cmp.Compare(a.id, b.id)
	})
}

// summary returns the session data that a checkpoint hashes. It omits the stored
// results, which can be numerous.
func (t *sessionTable) summary() []byte {
	summary := binary.AppendUvarint(nil, t.last)
	for _, s := range t.sorted() {
		for _, number := range []uint64{s.id, s.lastIndex, s.lastActive, s.floor, uint64(len(s.answers))} {
			summary = binary.AppendUvarint(summary, number)
		}
	}
	return summary
}

// frozenSessions is an immutable view of the session table, for a snapshot.
type frozenSessions struct {
	last     uint64
	sessions []*session
}

func (f frozenSessions) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, f.last)
	dst = binary.AppendUvarint(dst, uint64(len(f.sessions)))
	for _, s := range f.sessions {
		dst = binary.AppendUvarint(dst, s.id)
		dst = binary.AppendUvarint(dst, s.lastIndex)
		dst = binary.AppendUvarint(dst, s.lastActive)
		dst = binary.AppendUvarint(dst, s.floor)
		dst = binary.AppendUvarint(dst, uint64(len(s.answers)))
		for _, slot := range s.answers {
			dst = appendSlot(dst, slot)
		}
	}
	return dst
}

func appendSlot(dst []byte, s slot) []byte {
	dst = append(dst, protocol.FlagByte(s.answered))
	if !s.answered {
		return dst
	}
	if s.packed != "" {
		return append(dst, s.packed...)
	}
	return protocol.AppendAnswer(dst, s.answer)
}

func decodeSlot(d *protocol.Decoder) slot {
	if !d.Flag() {
		return slot{}
	}
	return slotOf(protocol.DecodeAnswer(d))
}

func decodeSession(d *protocol.Decoder) *session {
	return &session{
		id:         d.Uvarint(),
		lastIndex:  d.Uvarint(),
		lastActive: d.Uvarint(),
		floor:      d.Uvarint(),
		answers:    protocol.ReadList(d, protocol.MaxWindow, decodeSlot),
	}
}

// decodeSessions decodes what frozenSessions.append wrote; now is the replicated
// clock. It rejects inconsistent tables, so that the machine can rely on their
// invariants.
func decodeSessions(d *protocol.Decoder, now uint64) *sessionTable {
	table := newSessionTable()
	table.now = now
	table.last = d.Uvarint()
	before := uint64(0)
	for _, s := range protocol.ReadList(d, MaxSessionsAtLevel3, decodeSession) {
		if s.id <= before || s.id > table.last || s.floor == 0 || s.lastActive > now {
			d.Fail(fmt.Errorf("%w: inconsistent session %d (floor %d, last used at %d ms, previous ID %d, highest ID %d)", tree.ErrCorrupt, s.id, s.floor, s.lastActive, before, table.last))
		}
		table.sessions[s.id] = s
		before = s.id
	}
	return table
}
