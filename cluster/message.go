package cluster

import (
	"encoding/binary"
	"fmt"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// The RPCs between members. A kind's number is never reused and its body format never changes; a
// new format needs a new kind. Numbers are encoded as shortest-form uvarints, and booleans as 0 or
// 1. Kinds marked * are also served to peers that have not joined.
//
//	kind            request                    response
//	kindForward     commands (fsm.AppendList)  a status byte; after forwardOK the entry's index,
//	                                           its term and fsm.AppendAnswers, else an error text
//	kindReadIndex   empty                      read index
//	kindTerm        empty                      current term
//	kindCommitted   an entry's index and term  empty
//	kindLevel       empty                      feature level
//	kindCheckpoint  empty                      last checkpoint (fsm.AppendCheckpoint)
//	kindReport      empty                      role (index in reportRoles), term, ready, revision,
//	                                           items, disk low, writes, write time in microseconds
//	kindJoin *      application, as JSON       admission, as JSON
//	kindChange      change, as JSON            changed, as JSON
//	kindProgress    empty                      applied index, willing to vote
//	kindMember      the sender's address       whether the sender is a member
//	kindLivenessPoll      empty                      none until the receiver stops
//	kindFailover     last log index and term    empty to agree, or an error with the objection
//	kindHasLog         empty (sender has no log)  whether any member is known to have a log
//	kindInstance *  member ID                  Node.instance; empty if the receiver has another ID
//	kindMemory      voters' budgets, as JSON   the receiver's memory budget
//	kindReadInTerm  the sender's term          read index
//	kindOrigin *    member ID                  origin, as JSON; zero if the receiver has another ID
const (
	kindForward      transport.Kind = 1  // commands for the leader: forward.go
	kindReadIndex    transport.Kind = 2  // read index for a linearizable read: readindex.go
	kindTerm         transport.Kind = 3  // a member's current term: readindex.go
	kindCommitted    transport.Kind = 4  // commit index notification: commitnotice.go
	kindLevel        transport.Kind = 5  // the highest feature level that a member supports: level.go
	kindCheckpoint   transport.Kind = 6  // the last checkpoint of a member: divergence.go
	kindJoin         transport.Kind = 8  // join request: join.go
	kindChange       transport.Kind = 9  // membership change, for the leader: change.go
	kindProgress     transport.Kind = 10 // a member's replication progress: configstep.go
	kindMember       transport.Kind = 11 // whether the sender is still a member: removal.go
	kindReport       transport.Kind = 12 // health poll: survey.go
	kindLivenessPoll transport.Kind = 13 // liveness long poll to the leader: fastfailover.go
	kindFailover     transport.Kind = 14 // request to replace a dead leader: fastfailover.go
	kindHasLog       transport.Kind = 15 // whether the cluster is bootstrapped: bootstrapprobe.go
	kindInstance     transport.Kind = 16 // which process runs a member ID: readmission.go
	kindReadInTerm   transport.Kind = 17 // kindReadIndex with the sender's term: readindex.go
	kindMemory       transport.Kind = 20 // memory budgets: memory.go
	kindOrigin       transport.Kind = 24 // which cluster a node belongs to: peers.go
)

// The status byte of a response to kindForward.
const (
	forwardOK byte = 0
	// forwardRejected means that the commands were not proposed, for example by a non-leader.
	forwardRejected byte = 1
	// forwardUnknown means that the commands may have been proposed, and the outcome is unknown.
	forwardUnknown byte = 2
)

func encodeForwarded(result proposed, err error) []byte {
	if err != nil {
		status := forwardUnknown
		if notProposed(err) {
			status = forwardRejected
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
	case forwardRejected:
		return proposed{}, notProposedError{fmt.Errorf("rejected by the leader: %s", rest)}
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

// encodeNumbers encodes the numbers as consecutive uvarints.
func encodeNumbers(numbers ...uint64) []byte {
	var body []byte
	for _, number := range numbers {
		body = binary.AppendUvarint(body, number)
	}
	return body
}

// decodeNumbers is the inverse of encodeNumbers. It rejects trailing bytes.
func decodeNumbers(body []byte, numbers ...*uint64) error {
	rest, err := consumeNumbers(body, numbers...)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: peer message has %d trailing bytes", ErrCorrupt, len(rest))
	}
	return err
}

// consumeNumbers decodes numbers from the front of body and returns the rest.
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
