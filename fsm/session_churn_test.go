package fsm

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Mirrors that come and go leave sessions behind. At level 3 these evict neither a session that has
// written lately nor one that owns an item, and a retry in an evicted session is never applied.
func TestChurnKeepsTheSessionsInUse(t *testing.T) {
	m := New(nil)
	apply := func(commands ...[]byte) protocol.Answer {
		entry := &raft.Log{Index: m.State().Index + 1, Type: raft.LogCommand, Data: protocol.EncodeEntry(commands)}
		return m.Apply(entry).(Applied).Answers[0]
	}
	open := protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)
	churn := func(sessions int) {
		for range sessions / 64 {
			apply(slices.Repeat([][]byte{open}, 64)...)
		}
	}
	write := func(operations ...protocol.Operation) []byte {
		body, _ := protocol.EncodeBody(protocol.Transaction{Operations: append(operations, protocol.Operation{Kind: protocol.OpAdd, Path: tree.Path{"n"}, Value: tree.IntValue(1)})})
		command := protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: apply(open).Detail, Sequence: 1, Floor: 1}, body)
		apply(command)
		return command
	}
	apply(protocol.EncodeRaise(3))
	owner := write(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"own"}}, protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)})
	idle := write()
	churn(MaxSessionsAtLevel3 / 2)
	recent := write()
	churn(MaxSessionsAtLevel3 * 3 / 4)
	for name, test := range map[string]struct {
		retry []byte
		want  protocol.Code
	}{"owner": {owner, protocol.CodeOK}, "recent": {recent, protocol.CodeOK}, "idle": {idle, protocol.CodeUnknownSession}} {
		if got := apply(test.retry).Code; got != test.want {
			t.Errorf("the retry of the %s session has code %d, want %d", name, got, test.want)
		}
	}
	if n, _ := m.State().Tree.Get(tree.Path{"n"}); n.Value().Int() != 3 || m.State().Sessions > MaxSessionsAtLevel3 {
		t.Errorf("%v writes were applied, and %d sessions remain", n.Value(), m.State().Sessions)
	}
	large := protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpSettings, Value: Settings{Sessions: protocol.MaxSessions + 1}.Value()}}}
	if large.Level() != 3 {
		t.Errorf("a limit that older releases reject needs level %d", large.Level())
	}
}
