package fsm

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"example.com/gstate/tree"
)

// Kept is how much a snapshot has beside the tree.
type Kept struct {
	Sessions int
	// Answers are those of all sessions that may still be asked for.
	Answers int
	// Lives are all that are kept, also of items that are gone.
	Lives int
}

// CountKept reads a snapshot to its end and counts what it keeps. The errors
// are those of VerifySnapshot.
func CountKept(source io.Reader) (Kept, error) {
	state, table, err := readSnapshot(source, nil)
	if err != nil {
		return Kept{}, err
	}
	lives, _ := state.Lives.Get(tree.Path{livesOf})
	kept := Kept{Sessions: len(table.sessions), Lives: lives.Len()}
	for _, s := range table.sessions {
		kept.Answers += s.answered()
	}
	return kept, nil
}

// Session is what a machine knows of one.
type Session struct {
	ID uint64
	// Used is the index of the last entry that carried one of its commands, and
	// Silent how long that is ago, in milliseconds on the replicated clock.
	Used, Silent uint64
	// Floor is the lowest sequence whose answer is kept, and Answers how many are.
	Floor   uint64
	Answers int
}

// Sessions returns the open sessions by their numbers. Like Apply it belongs to the
// goroutine that applies.
func (m *Machine) Sessions() []Session {
	var list []Session
	for _, s := range slices.SortedFunc(maps.Values(m.sessions.sessions), func(a, b *session) int { return cmp.Compare(a.id, b.id) }) {
		list = append(list, Session{ID: s.id, Used: s.used, Silent: m.sessions.now - s.seen, Floor: s.floor, Answers: s.answered()})
	}
	return list
}

// answered returns how many answers are kept.
func (s *session) answered() int {
	answers := 0
	for _, slot := range s.answers {
		if slot.answered {
			answers++
		}
	}
	return answers
}
