package propose

import (
	"testing"

	"example.com/gstate/fsm/protocol"
)

func TestWritersThatHaveReturnedAreNotExpected(t *testing.T) {
	for name, test := range map[string]struct {
		// next follows a proposal of 3 commands with the sequence numbers 1 to 3 in session 1.
		next     protocol.Header
		commands int
		waiting  int
	}{
		"all have returned":         {protocol.Header{Session: 1, Sequence: 6, Floor: 4}, 3, 0},
		"one has returned":          {protocol.Header{Session: 1, Sequence: 4, Floor: 4}, 1, 2},
		"more than were answered":   {protocol.Header{Session: 1, Sequence: 8, Floor: 4}, 5, 0},
		"other writers of the node": {protocol.Header{Session: 1, Sequence: 4, Floor: 1}, 1, 3},
		"another node":              {protocol.Header{Session: 2, Sequence: 9, Floor: 9}, 1, 3},
		"no session":                {protocol.Header{}, 1, 3},
	} {
		var u unanswered
		u.add(&proposal{commands: make([][]byte, 3), header: protocol.Header{Session: 1, Sequence: 3, Floor: 1}})
		returned := u.add(&proposal{commands: make([][]byte, test.commands), header: test.next})
		waiting := u.remove(1)
		if waiting != test.waiting || returned != (waiting < 3) || u.remove(1) != test.commands {
			t.Errorf("%s: %d writers are expected, want %d; returned: %t", name, waiting, test.waiting, returned)
		}
	}
}
