package fsm

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"example.com/gstate/tree"
)

// Kept counts the bookkeeping records that a snapshot holds in addition to the
// tree.
type Kept struct {
	// Sessions is the number of open sessions.
	Sessions int
	// Answers is the number of command results stored in all sessions.
	Answers int
	// Lives is the number of lifetime records, including those of removed items that
	// have not been garbage collected yet.
	Lives int
}

// CountKept reads a whole snapshot into memory and counts its bookkeeping records.
// It fails like [VerifySnapshot].
//
// It is exported for gstate's own packages.
func CountKept(source io.Reader) (Kept, error) {
	state, table, err := readSnapshot(source, nil)
	if err != nil {
		return Kept{}, err
	}
	records, _ := state.Lives.Get(tree.Path{indexRecords})
	kept := Kept{Sessions: len(table.sessions), Lives: records.Len()}
	for _, s := range table.sessions {
		kept.Answers += s.answered()
	}
	return kept, nil
}

// Session describes one open session. See [Machine.Sessions].
type Session struct {
	// ID is the session's ID, as used in [protocol.Header].Session.
	ID uint64
	// Used is the index of the last log entry with a command of the session. Silent is
	// the idle time since then, in milliseconds on the replicated clock.
	Used, Silent uint64
	// Floor is the lowest sequence number whose result can still be stored.
	Floor uint64
	// Answers is the number of stored results.
	Answers int
}

// Sessions returns the open sessions, sorted by ID. It must not be called
// concurrently with Apply, ApplyBatch or Restore.
func (m *Machine) Sessions() []Session {
	var list []Session
	for _, s := range slices.SortedFunc(maps.Values(m.sessions.sessions), func(a, b *session) int { return cmp.Compare(a.id, b.id) }) {
		list = append(list, Session{ID: s.id, Used: s.lastIndex, Silent: m.sessions.now - s.lastActive, Floor: s.floor, Answers: s.answered()})
	}
	return list
}

// answered returns the number of stored results.
func (s *session) answered() int {
	answers := 0
	for _, slot := range s.answers {
		if slot.answered {
			answers++
		}
	}
	return answers
}
