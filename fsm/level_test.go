package fsm

import (
	"errors"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// raised returns the machine after a command that raises its feature level to 1.
func raised(t testing.TB, m *Machine) *Machine {
	t.Helper()
	applied(t, m, commandLog(m.State().Index+1, protocol.EncodeRaise(1)))
	return m
}

// The replica must stop both at the command that raises the level and at a snapshot of that level.
func TestReplicaStopsAtAnUnsupportedLevel(t *testing.T) {
	byLog, bySnapshot := NewAt(0, nil), NewAt(0, nil)
	byLog.Apply(commandLog(1, openCommand(), protocol.EncodeRaise(1)))
	if err := bySnapshot.Restore(nopCloser(persist(t, raised(t, New(nil))))); err == nil {
		t.Error("the snapshot was taken")
	}
	for name, m := range map[string]*Machine{"log": byLog, "snapshot": bySnapshot} {
		state := m.State()
		rejected, ok := errors.AsType[*protocol.LevelError](state.Err)
		if !ok || *rejected != (protocol.LevelError{Level: 1, Known: 0}) || !errors.Is(state.Err, tree.ErrVersion) {
			t.Errorf("%s: stopped with %v", name, state.Err)
		}
		if state.Index != 0 || state.Level != 0 {
			t.Errorf("%s: entry %d and level %d", name, state.Index, state.Level)
		}
	}
}

// The command is rejected just as a release without that level would reject it.
func TestCommandAboveTheFeatureLevelIsRejected(t *testing.T) {
	path := tree.Path{"n"}
	put := protocol.Operation{Kind: protocol.OpPut, Path: path, Value: tree.IntValue(1)}
	for name, transaction := range map[string]protocol.Transaction{
		"an operation":        {Operations: []protocol.Operation{set(t, "n", "1"), put}},
		"of the other branch": {Conditions: []protocol.Condition{{Kind: protocol.CondExists, Path: path}}, Else: []protocol.Operation{set(t, "n", "1"), put}, HasElse: true},
		"for when it leaves":  {Operations: []protocol.Operation{set(t, "n", "1"), {Kind: protocol.OpOnLeave, Path: path, Leave: []protocol.Operation{put}}}},
		"a condition":         {Conditions: []protocol.Condition{{Kind: protocol.CondNoNewData, Path: path, Revision: 9}}, Operations: []protocol.Operation{set(t, "n", "1")}, Else: []protocol.Operation{set(t, "n", "1")}, HasElse: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := New(nil)
			session := opened(t, m, 1)
			command := func(sequence uint64) []byte {
				return transactionCommand(protocol.Header{Session: session, Sequence: sequence, Floor: sequence}, transaction)
			}
			answers := applied(t, m, commandLog(2, command(1), protocol.EncodeRaise(protocol.KnownLevel), command(2)))
			if answers[0].Code != protocol.CodeInvalid || answers[2].Code != protocol.CodeOK || m.State().Tree.Revision() != 1 {
				t.Errorf("answers %+v at revision %d", answers, m.State().Tree.Revision())
			}
		})
	}
}

// Without a shared budget, thousands of queries in one command would stall every replica for
// minutes. At level 0 the budget is per query, to match earlier releases.
func TestConditionQueriesShareOneBudget(t *testing.T) {
	const children = 1000
	elements := make([]tree.Value, children)
	for _, level := range []protocol.Level{0, 1} {
		m := New(nil)
		session := opened(t, m, 1)
		applied(t, m, commandLog(2, applyCommand(protocol.Header{Session: session, Sequence: 1, Floor: 1}, nil, []protocol.Operation{{Kind: protocol.OpSet, Path: tree.Path{"list"}, Value: tree.ArrayValue(elements...)}}), protocol.EncodeRaise(level)))
		query := tree.Subtree(tree.Path{"list"})
		result, exists := query.Eval(m.State().Tree)
		one := protocol.Condition{Kind: protocol.CondResult, Query: query, Sum: protocol.SumResult(result, exists)}
		few, many := slices.Repeat([]protocol.Condition{one}, 100), slices.Repeat([]protocol.Condition{one}, MaxQueryWork/children+1)
		answers := applied(t, m, commandLog(3, applyCommand(protocol.Header{Session: session, Sequence: 2, Floor: 1}, few, nil), applyCommand(protocol.Header{Session: session, Sequence: 3, Floor: 1}, many, nil)))
		if answers[0].Code != protocol.CodeOK || (answers[1].Code == protocol.CodeTooLarge) != (level > 0) {
			t.Errorf("level %d: %d queries are answered with %v, and %d with %v", level, len(few), answers[0], len(many), answers[1])
		}
	}
}

// From level 2 on, large values count by their size. Lower levels count only items.
func TestLargeValuesCountTowardsTheQueryBudget(t *testing.T) {
	tier.Slow(t)
	at, large := tree.Path{"large"}, tree.BytesValue(make([]byte, tree.MaxValueBytes))
	many := slices.Repeat([]protocol.Condition{{Kind: protocol.CondResult, Query: tree.Subtree(at), Sum: protocol.SumResult(large, true)}}, 65)
	for level, want := range map[protocol.Level]protocol.Code{1: protocol.CodeOK, 2: protocol.CodeTooLarge} {
		m := New(nil)
		session := opened(t, m, 1)
		applied(t, m, commandLog(2, applyCommand(protocol.Header{Session: session, Sequence: 1, Floor: 1}, nil, []protocol.Operation{{Kind: protocol.OpSet, Path: at, Value: large}}), protocol.EncodeRaise(level)))
		if answers := applied(t, m, commandLog(3, applyCommand(protocol.Header{Session: session, Sequence: 2, Floor: 1}, many, nil))); answers[0].Code != want {
			t.Errorf("level %d: %v, want code %d", level, answers[0], want)
		}
	}
}
