package propose

import (
	"testing"

	"example.com/gstate/fsm"
)

func TestWritersThatHaveReturnedAreNotExpected(t *testing.T) {
	for name, test := range map[string]struct {
		// next follows a proposal of 3 commands with the sequence numbers 1 to 3 in session 1.
		next     fsm.Header
		commands int
		waiting  int
	}{
		"all have returned":         {fsm.Header{Session: 1, Sequence: 6, Floor: 4}, 3, 0},
		"one has returned":          {fsm.Header{Session: 1, Sequence: 4, Floor: 4}, 1, 2},
		"more than were answered":   {fsm.Header{Session: 1, Sequence: 8, Floor: 4}, 5, 0},
		"other writers of the node": {fsm.Header{Session: 1, Sequence: 4, Floor: 1}, 1, 3},
		"another node":              {fsm.Header{Session: 2, Sequence: 9, Floor: 9}, 1, 3},
		"no session":                {fsm.Header{}, 1, 3},
	} {
		var u unanswered
		u.add(&proposal{commands: make([][]byte, 3), header: fsm.Header{Session: 1, Sequence: 3, Floor: 1}})
		returned := u.add(&proposal{commands: make([][]byte, test.commands), header: test.next})
		waiting := u.remove(1)
		if waiting != test.waiting || returned != (waiting < 3) || u.remove(1) != test.commands {
			t.Errorf("%s: %d writers are expected, want %d; returned: %t", name, waiting, test.waiting, returned)
		}
	}
}
