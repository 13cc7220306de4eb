// Package appliedtest applies commands to a state machine without Raft, for tests of what
// consumes the applied state.
package appliedtest

import (
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Log feeds entries of one session to a state machine. A rejected command fails the test.
// Only one goroutine at a time may call its methods.
type Log struct {
	Machine *fsm.Machine
	// Applied publishes each state of Machine.
	Applied *applied.Publisher

	tb       testing.TB
	index    uint64
	session  uint64
	sequence uint64 // of the last command
}

// NewLog returns a log whose state machine has an empty tree and an open session.
func NewLog(tb testing.TB) *Log {
	l := &Log{tb: tb, Applied: applied.NewPublisher(fsm.New(nil).State(), applied.HistoryBytes)}
	l.Machine = fsm.New(l.Applied.Publish)
	l.session = l.Entry(protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)).Detail
	return l
}

// Entry applies an entry with the given commands, and returns the result of the first.
func (l *Log) Entry(commands ...[]byte) protocol.Answer {
	l.tb.Helper()
	l.index++
	data := protocol.EncodeEntry(commands)
	responses := l.Machine.ApplyBatch([]*raft.Log{{Index: l.index, Term: 1, Type: raft.LogCommand, Data: data}})
	answers := responses[0].(fsm.Applied).Answers
	for _, answer := range answers {
		if answer.Code != protocol.CodeOK {
			l.tb.Fatal(answer)
		}
	}
	return answers[0]
}

// Set applies an entry with one write.
func (l *Log) Set(at tree.Path, value int64) {
	l.tb.Helper()
	l.Operate(protocol.Operation{Kind: protocol.OpSet, Path: at, Value: tree.IntValue(value)})
}

// Operate applies an entry with one command of these operations.
func (l *Log) Operate(operations ...protocol.Operation) {
	l.tb.Helper()
	l.Entry(l.Command(operations...))
}

// Command encodes the operations as the session's next command.
func (l *Log) Command(operations ...protocol.Operation) []byte {
	l.tb.Helper()
	body, err := protocol.EncodeBody(protocol.Transaction{Operations: operations})
	if err != nil {
		l.tb.Fatal(err)
	}
	l.sequence++
	header := protocol.Header{Session: l.session, Sequence: l.sequence, Floor: l.sequence}
	return protocol.AppendCommand(nil, protocol.KindApply, header, body)
}

// Stage applies an entry with the first part of a backup.
func (l *Log) Stage(part []byte) {
	l.tb.Helper()
	body, err := protocol.EncodePart(protocol.Part{Restore: 1, Bytes: part})
	if err != nil {
		l.tb.Fatal(err)
	}
	l.sequence++
	l.Entry(protocol.AppendCommand(nil, protocol.KindStage, protocol.Header{Session: l.session, Sequence: l.sequence, Floor: l.sequence}, body))
}
