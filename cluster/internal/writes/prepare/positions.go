package prepare

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Position identifies an operation of a command.
type Position struct {
	Else  bool
	Index int
}

// origins has the index of the caller's operation for each operation that is sent. It is nil if no operation has moved.
type origins []int

// branch is the prepared form of one branch of a command.
type branch struct {
	operations []protocol.Operation
	origins    origins
}

// add appends an operation that stands for the caller's operation with the index origin.
func (b *branch) add(origin int, o protocol.Operation) {
	if b.origins != nil || origin != len(b.operations) {
		for len(b.origins) < len(b.operations) {
			b.origins = append(b.origins, len(b.origins))
		}
		b.origins = append(b.origins, origin)
	}
	b.operations = append(b.operations, o)
}

// Original converts the response to the prepared command into a response to the caller's command.
func (p *Prepared) Original(answer protocol.Answer) protocol.Answer {
	from := p.then
	if answer.Else {
		from = p.otherwise
	}
	at := failedIndex(answer, &p.Command)
	if at >= 0 && at < len(from) {
		at = from[at]
	}
	if answer.At > 0 && at >= -p.guards {
		answer.At = uint32(len(p.Command.Conditions) - p.guards + max(at, 0) + 1)
	}
	// The results of a rejected command describe a limit, and have no positions.
	if count := min(len(answer.Results), len(from)); count > 0 && answer.Code == protocol.CodeOK {
		results := make([]tree.Value, from[count-1]+1)
		for i, result := range answer.Results[:count] {
			results[from[i]] = result
		}
		answer.Results = results
	}
	return answer
}

// FailedAtDeclaration reports whether a response to the caller's command rejects one of its declarations,
// which means that the state has changed since the preparation.
func (w *Write) FailedAtDeclaration(answer protocol.Answer) bool {
	operations, at := w.Command.Operations, failedIndex(answer, &w.Command)
	if answer.Else {
		operations = w.Command.Else
	}
	return answer.Code == protocol.CodeWrongKind && at >= 0 && at < len(operations) && operations[at].Kind == protocol.OpDeclare
}

// failedIndex returns the index of the operation that a rejection names, or a negative number.
func failedIndex(answer protocol.Answer, command *protocol.Transaction) int {
	return int(answer.At) - 1 - len(command.Conditions)
}
