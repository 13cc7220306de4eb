package cluster

import (
	"encoding/binary"
	"fmt"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// The kinds of requests between members, each with its body and its answer. A
// number is never given a second meaning, and a body never another form: that
// would be another kind. Numbers are uvarints in their shortest form.
//
//	kind           request                   answer
//	kindForward    fsm.AppendList of         a status, then: of forwardOK the entry's index
//	               commands                  and term and fsm.AppendAnswers; else a text
//	kindReadIndex  nothing                   an index
//	kindTerm       nothing                   a term
//	kindCommitted  the index and the term    nothing
//	               of an entry
//	kindLevel      nothing                   a feature level
//	kindCheckpoint nothing                   fsm.AppendCheckpoint of the last one
//	kindReport     nothing                   the place of the role in reportRoles, the term, 1 if ready,
//	                                         the revision, the items, 1 if the disk is low,
//	                                         the writes, their time in microseconds
//	kindJoin       application, as JSON      admission, as JSON; for guests
//	kindChange     change, as JSON           changed, as JSON
//	kindStanding   nothing                   the last applied entry, and 1 for a member
//	                                         that would like to vote, else 0
//	kindMember     where the node is         1 for a member, else 0
//	kindAttend     nothing                   none before the member ends
//	kindSucceed    the index and the term    nothing, or an error that says why not
//	               of the last entry
//	kindLog        nothing, from a member    1 if somebody has one, else 0
//	               that has no log
//	kindInstance   an id                     Node.instance of the member that has it, and of
//	                                         others nothing; for guests
//	kindMemory     the voters' memory        the member's memory budget
//	               budgets, as JSON
//	kindReadInTerm the term of who asks      an index
//	kindOrigin     an id                     origin, as JSON, empty from others; for guests
const (
	kindForward    transport.Kind = 1  // commands for the leader: forward.go
	kindReadIndex  transport.Kind = 2  // how far a linearizable read must wait: readindex.go
	kindTerm       transport.Kind = 3  // a member's present term: readindex.go
	kindCommitted  transport.Kind = 4  // a committed entry that nothing follows: commitnotice.go
	kindLevel      transport.Kind = 5  // the highest feature level that a member knows: level.go
	kindCheckpoint transport.Kind = 6  // the last checkpoint of a member: divergence.go
	kindJoin       transport.Kind = 8  // an instance would like to be a member: join.go
	kindChange     transport.Kind = 9  // a change of the members, for the leader: change.go
	kindStanding   transport.Kind = 10 // how far a member is: step.go
	kindMember     transport.Kind = 11 // whether the node that asks is a member: removal.go
	kindReport     transport.Kind = 12 // how a member is: survey.go
	kindAttend     transport.Kind = 13 // to know when the leader dies: succession.go
	kindSucceed    transport.Kind = 14 // who takes the place of one that has: succession.go
	kindLog        transport.Kind = 15 // whether the cluster is formed: newcomer.go
	kindInstance   transport.Kind = 16 // which instance has an id: renewal.go
	kindReadInTerm transport.Kind = 17 // kindReadIndex, of a member that tells its term: readindex.go
	kindMemory     transport.Kind = 20 // memory budgets: memory.go
	kindOrigin     transport.Kind = 24 // which cluster a node belongs to: peers.go
)

// The statuses of an answer to kindForward.
const (
	forwardOK byte = 0
	// forwardRefused: certainly not proposed, as by a node that does not lead.
	forwardRefused byte = 1
	// forwardUnknown: proposed, and then the leadership was lost.
	forwardUnknown byte = 2
)

func encodeForwarded(result proposed, err error) []byte {
	if err != nil {
		status := forwardUnknown
		if certain(err) {
			status = forwardRefused
		}
		return append([]byte{status}, err.Error()...)
	}
	body := append([]byte{forwardOK}, encodeNumbers(result.index, result.term)...)
	return fsm.AppendAnswers(body, result.answers)
}

func decodeForwarded(body []byte) (proposed, error) {
	if len(body) == 0 {
		return proposed{}, fmt.Errorf("%w: empty response from the leader", ErrCorrupt)
	}
	status, rest := body[0], body[1:]
	switch status {
	case forwardOK:
	case forwardRefused:
		return proposed{}, certainError{fmt.Errorf("rejected by the leader: %s", rest)}
	case forwardUnknown:
		return proposed{}, fmt.Errorf("the leader could not confirm the commit: %s", rest)
	default:
		return proposed{}, fmt.Errorf("%w: unknown status %d in the leader's response", ErrCorrupt, status)
	}
	var result proposed
	rest, err := consumeNumbers(rest, &result.index, &result.term)
	if err != nil {
		return proposed{}, err
	}
	result.answers, err = fsm.DecodeAnswers(rest)
	return result, err
}

// encodeNumbers returns the numbers one after the other.
func encodeNumbers(numbers ...uint64) []byte {
	var body []byte
	for _, number := range numbers {
		body = binary.AppendUvarint(body, number)
	}
	return body
}

// decodeNumbers is the inverse of encodeNumbers. Nothing may follow.
func decodeNumbers(body []byte, numbers ...*uint64) error {
	rest, err := consumeNumbers(body, numbers...)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: peer message has %d trailing bytes", ErrCorrupt, len(rest))
	}
	return err
}

// consumeNumbers reads numbers from the front of a body and returns what
// follows.
func consumeNumbers(body []byte, numbers ...*uint64) (rest []byte, err error) {
	for _, number := range numbers {
		value, size := binary.Uvarint(body)
		if size <= 0 || size > 1 && body[size-1] == 0 {
			return nil, fmt.Errorf("%w: peer message has a missing or malformed number", ErrCorrupt)
		}
		*number, body = value, body[size:]
	}
	return body, nil
}
