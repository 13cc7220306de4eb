package fsm

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// vocabulary is the set of values and operation kinds from which a log is generated.
type vocabulary struct {
	values []string
	kinds  []protocol.OperationKind
}

var (
	// planPaths is short, so that commands conflict.
	planPaths = []string{"", "a", "a", "b", "a.a", "a.b", "b.a", "a.a.a", "c"}

	// plain has no arrays, which the model does not support.
	plain = vocabulary{plainValues, []protocol.OperationKind{
		protocol.OpSet, protocol.OpInsert, protocol.OpUpdate, protocol.OpReplace, protocol.OpRemove, protocol.OpDelete, protocol.OpAdd, protocol.OpMin, protocol.OpMax, protocol.OpCreate, protocol.OpExpire, protocol.OpExpire, protocol.OpPersist,
		protocol.OpKeepWhile, protocol.OpKeepWhile, protocol.OpEphemeral, protocol.OpOnLeave,
	}}
	// living consists mostly of lifetime operations.
	living = vocabulary{plainValues, []protocol.OperationKind{
		protocol.OpInsert, protocol.OpInsert, protocol.OpSet, protocol.OpReplace, protocol.OpRemove, protocol.OpDelete, protocol.OpDelete, protocol.OpCreate,
		protocol.OpExpire, protocol.OpPersist, protocol.OpKeepWhile, protocol.OpKeepWhile, protocol.OpKeepWhile, protocol.OpEphemeral, protocol.OpOnLeave,
	}}
	// bounded consists mostly of quotas and of writes that grow the tree.
	bounded    = vocabulary{allValues, []protocol.OperationKind{protocol.OpQuota, protocol.OpSet, protocol.OpInsert, protocol.OpUpdate, protocol.OpReplace, protocol.OpAppend, protocol.OpUnion, protocol.OpCreate, protocol.OpAdd, protocol.OpDelete}}
	everything = vocabulary{allValues, append([]protocol.OperationKind{protocol.OpAppend, protocol.OpUnion, protocol.OpDifference, protocol.OpQuota}, plain.kinds...)}

	plainValues = []string{`1`, `2`, `"s"`, `null`, `{}`, `{"a":1}`, `{"b":{"a":2}}`, `{"a":{},"b":2}`, `{"c":{"c":{"c":3}}}`}

	allValues = append([]string{`[]`, `[1,2]`, `{"a":[{"b":1},2]}`, `1.0`, `{"_":"$bytes","base64":"AAE="}`, `{"_":"$ref","path":"a"}`}, plainValues...)
)

// plan deterministically generates a log from arbitrary bytes. Most commands are valid and in
// order, in open sessions. The rest are retries, sequence numbers below the floor, unknown sessions
// and corrupt commands.
type plan struct {
	t      testing.TB
	input  []byte
	values []tree.Value
	kinds  []protocol.OperationKind
	paths  []tree.Path

	logs     []*raft.Log
	commands [][]byte
	// last is the most recent session ID, as the session table would assign it.
	last     uint64
	sessions []uint64
	// sequences holds the last sequence number of each session.
	sequences map[uint64]uint64
}

// planLogs returns the log generated from input.
func planLogs(t testing.TB, input []byte, words vocabulary) []*raft.Log {
	p := &plan{t: t, input: input, kinds: words.kinds, sequences: map[uint64]uint64{}}
	for _, json := range words.values {
		p.values = append(p.values, parseValue(t, json))
	}
	for _, text := range planPaths {
		p.paths = append(p.paths, parsePath(t, text))
	}
	for len(p.input) > 0 {
		p.entry()
	}
	return p.logs
}

// randomPlan returns n bytes of generator input, determined by seed.
func randomPlan(seed uint64, n int) []byte {
	input := make([]byte, n)
	source := rand.New(rand.NewPCG(seed, 0))
	for i := range input {
		input[i] = byte(source.Uint32())
	}
	return input
}

// next returns a number below n, 0 at the end of the input.
func (p *plan) next(n int) int {
	if len(p.input) == 0 {
		return 0
	}
	b := p.input[0]
	p.input = p.input[1:]
	return int(b) % n
}

func (p *plan) entry() {
	index := uint64(len(p.logs) + 1)
	if p.next(20) == 19 {
		p.logs = append(p.logs, &raft.Log{Index: index, Term: 1, Type: raft.LogConfiguration, Data: []byte("members")})
		return
	}
	var commands [][]byte
	for range p.next(6) {
		commands = append(commands, p.command(index))
	}
	p.commands = append(p.commands, commands...)
	p.logs = append(p.logs, commandLog(index, commands...))
}

func (p *plan) command(index uint64) []byte {
	switch choice := p.next(24); {
	case choice == 0 || len(p.sessions) == 0:
		return p.open(index)
	case choice == 1 && len(p.commands) > 0:
		return p.retry(p.commands[p.next(len(p.commands))])
	case choice == 2:
		return p.damaged()
	case choice == 3:
		return p.resolve()
	case choice == 4:
		return protocol.EncodeTick(uint64(100 * p.next(8)))
	case choice == 6 && slices.Contains(p.kinds, protocol.OpQuota):
		return protocol.EncodeRaise(1)
	case choice == 5:
		kind := []protocol.Kind{protocol.KindRefresh, protocol.KindRefresh, protocol.KindLeave}[p.next(3)]
		return protocol.AppendCommand(nil, kind, protocol.Header{Session: p.sessions[p.next(len(p.sessions))]}, nil)
	}
	return transactionCommand(p.header(), p.transaction())
}

func (p *plan) open(index uint64) []byte {
	p.last = max(p.last+1, index*protocol.SessionsPerEntry)
	p.sessions = append(p.sessions, p.last)
	return openCommand()
}

// resolve returns a KindResolve for a past or future command.
func (p *plan) resolve() []byte {
	session := p.sessions[p.next(len(p.sessions))]
	header := protocol.Header{Session: session, Sequence: uint64(p.next(int(p.sequences[session]) + 4))}
	if p.next(8) == 0 {
		header.Floor = 1
	}
	return protocol.AppendCommand(nil, protocol.KindResolve, header, nil)
}

// retry repeats a command, unless that would open a session that the generator does not track.
func (p *plan) retry(command []byte) []byte {
	if protocol.Kind(command[0]) == protocol.KindOpenSession {
		return p.damaged()
	}
	return command
}

// damaged returns a command that is truncated or corrupted after its kind and version.
func (p *plan) damaged() []byte {
	command := transactionCommand(p.header(), p.transaction())
	at := 2 + p.next(len(command)-2)
	if p.next(2) == 0 {
		return command[:at]
	}
	command[at] ^= byte(1 + p.next(255))
	return command
}

func (p *plan) header() protocol.Header {
	if p.next(16) == 0 {
		return protocol.Header{Session: uint64(p.next(3)), Sequence: 1, Floor: 1}
	}
	session := p.sessions[p.next(len(p.sessions))]
	last := p.sequences[session]
	header := protocol.Header{Session: session, Sequence: last + 1}
	switch p.next(8) {
	case 0:
		header.Sequence = uint64(p.next(int(last) + 1))
	case 1:
		header.Sequence = last + 3
	}
	p.sequences[session] = max(last, header.Sequence)
	header.Floor = header.Sequence - min(uint64(p.next(5)), header.Sequence)
	return header
}

func (p *plan) path() tree.Path   { return p.paths[p.next(len(p.paths))] }
func (p *plan) value() tree.Value { return p.values[p.next(len(p.values))] }

func (p *plan) transaction() protocol.Transaction {
	var t protocol.Transaction
	for range max(p.next(5)-2, 0) {
		t.Conditions = append(t.Conditions, p.condition())
	}
	t.Operations = p.operations()
	t.HasElse = p.next(4) == 0
	if t.HasElse {
		t.Else = p.operations()
	}
	return t
}

func (p *plan) condition() protocol.Condition {
	c := protocol.Condition{Kind: protocol.ConditionKind(1 + p.next(7)), Path: p.path()}
	switch {
	case c.Kind.CarriesRevision():
		c.Revision = uint64(p.next(1 + len(p.commands)/2))
	case c.Kind == protocol.CondEquals:
		c.Value = p.value()
	case c.Kind == protocol.CondResult:
		c.Query, c.Path = tree.Subtree(c.Path), nil
		c.Sum = protocol.SumResult(p.value(), p.next(4) > 0)
	}
	return c
}

func (p *plan) operations() []protocol.Operation {
	var operations []protocol.Operation
	for range max(p.next(6)-1, 1) {
		operations = append(operations, p.operation())
	}
	// Some lifetime operations target the item that the previous operation wrote.
	for i := 1; i < len(operations); i++ {
		if operations[i].Kind >= protocol.OpExpire && p.next(2) == 0 {
			operations[i].Path = nil
		}
	}
	return operations
}

func (p *plan) operation() protocol.Operation {
	o := protocol.Operation{Kind: p.kinds[p.next(len(p.kinds))], Path: p.path()}
	switch o.Kind {
	case protocol.OpAdd, protocol.OpMin, protocol.OpMax:
		o.Value = tree.IntValue(int64(p.next(5)) - 2)
		if p.next(8) == 0 {
			o.Value = tree.FloatValue(o.Value.Float() + 0.5)
		}
	case protocol.OpKeepWhile:
		o.Keeper = p.path()
	case protocol.OpOnLeave:
		for range p.next(4) {
			o.Leave = append(o.Leave, p.plainOperation())
		}
	case protocol.OpExpire, protocol.OpEphemeral:
		o.Value = tree.IntValue(int64(50 + 100*p.next(8)))
	case protocol.OpUnion, protocol.OpDifference:
		o.Value = tree.ArrayValue(p.value(), p.value())
	case protocol.OpQuota:
		o.Value = Quota{Items: uint64(p.next(20)), Bytes: uint64(30 * p.next(10)), Children: uint64(p.next(6))}.Value()
	default:
		if o.Kind.CarriesValue() {
			o.Value = p.value()
		}
	}
	return o
}

// plainOperation returns an operation that is usually valid as an on-leave operation.
func (p *plan) plainOperation() protocol.Operation {
	for range 8 {
		if o := p.operation(); o.Kind.AllowedOnLeave() {
			return o
		}
	}
	return protocol.Operation{Kind: protocol.OpDelete, Path: p.path()}
}
