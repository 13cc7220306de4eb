package fsm

import (
	"bytes"
	"testing"

	"example.com/gstate/fsm/protocol"
)

// claimed claims a sequence number. If the slot is empty, it stores a result that identifies this
// call.
func claimed(t *testing.T, table *sessionTable, header protocol.Header, index uint64) protocol.Answer {
	t.Helper()
	slot, code := table.claim(header, index)
	if code != protocol.CodeOK {
		t.Fatalf("claim of %+v: %v", header, code.Err())
	}
	if !slot.answered {
		slot.answered, slot.answer = true, protocol.Answer{Revision: index, Detail: header.Sequence}
	}
	return slot.answer
}

func TestFrozenSessionsAreImmutable(t *testing.T) {
	changes := []struct {
		name   string
		change func(table *sessionTable, id uint64)
	}{
		{"when a new sequence is answered", func(table *sessionTable, id uint64) {
			claimed(t, table, protocol.Header{Session: id, Sequence: 3, Floor: 1}, 9)
		}},
		{"when a gap is answered", func(table *sessionTable, id uint64) {
			claimed(t, table, protocol.Header{Session: id, Sequence: 1, Floor: 1}, 9)
		}},
		{"when answers are forgotten", func(table *sessionTable, id uint64) {
			claimed(t, table, protocol.Header{Session: id, Sequence: 3, Floor: 3}, 9)
		}},
		{"when only the use is noted", func(table *sessionTable, id uint64) {
			claimed(t, table, protocol.Header{Session: id, Sequence: 2, Floor: 1}, 9)
		}},
		{"when another session is opened", func(table *sessionTable, _ uint64) { table.open(9, protocol.MaxSessions) }},
		{"when the session is evicted", func(table *sessionTable, _ uint64) {
			for range protocol.MaxSessions {
				table.open(9, protocol.MaxSessions)
			}
		}},
	}
	for _, test := range changes {
		t.Run(test.name, func(t *testing.T) {
			table := newSessionTable()
			id := table.open(1, protocol.MaxSessions)
			claimed(t, table, protocol.Header{Session: id, Sequence: 2, Floor: 1}, 2)
			frozen := table.freeze()
			before := frozen.append(nil)
			for range 2 {
				test.change(table, id)
				if !bytes.Equal(frozen.append(nil), before) {
					t.Fatal("the frozen sessions have changed")
				}
			}
			if bytes.Equal(table.freeze().append(nil), before) {
				t.Error("the table has not changed")
			}
		})
	}
}

func TestSessionIsCopiedOncePerSnapshot(t *testing.T) {
	table := newSessionTable()
	id := table.open(1, protocol.MaxSessions)
	frozen := table.freeze()
	first := table.mutable(id)
	if first == frozen.sessions[0] {
		t.Error("a session that was only opened is not copied")
	}
	if again := table.mutable(id); again != first {
		t.Error("the second change copied the session again")
	}
	table.freeze()
	if next := table.mutable(id); next == first {
		t.Error("a change after the second snapshot did not copy the session")
	}
}

// Among sessions last used by the same entry, every replica must evict the same one.
func TestEvictionIsDeterministic(t *testing.T) {
	for range 20 {
		table := newSessionTable()
		for range protocol.MaxSessions {
			table.open(1, protocol.MaxSessions)
		}
		table.open(2, protocol.MaxSessions)
		if table.sessions[protocol.SessionsPerEntry] != nil || len(table.sessions) != protocol.MaxSessions {
			t.Fatalf("%d sessions are left, the one with the lowest number among them", len(table.sessions))
		}
	}
}

// Restoring an old state resets the table, while nodes keep using their session IDs.
func TestSessionIDsAreNeverReused(t *testing.T) {
	table := newSessionTable()
	table.open(5, protocol.MaxSessions)
	backup := table.freeze().append(nil)
	given := map[uint64]bool{}
	for index := uint64(6); index < 20; index++ {
		given[table.open(index, protocol.MaxSessions)] = true
		given[table.open(index, protocol.MaxSessions)] = true
	}
	d := protocol.Decoder{Rest: backup}
	old := decodeSessions(&d, 0)
	if d.End() != nil {
		t.Fatal(d.Err)
	}
	for index := uint64(20); index < 40; index++ {
		if id := old.open(index, protocol.MaxSessions); given[id] {
			t.Fatalf("entry %d opened session %d, which another instance may have", index, id)
		}
	}
}

func TestSessionsOfOneEntryHaveDistinctIDs(t *testing.T) {
	table := newSessionTable()
	last := uint64(0)
	for range 3 * protocol.SessionsPerEntry {
		id := table.open(1, protocol.MaxSessions)
		if id <= last {
			t.Fatalf("session %d after session %d", id, last)
		}
		last = id
	}
	if len(table.sessions) != protocol.MaxSessions {
		t.Errorf("%d sessions, want %d", len(table.sessions), protocol.MaxSessions)
	}
	if id := table.open(2, protocol.MaxSessions); id <= last {
		t.Errorf("session %d after session %d", id, last)
	}
}

func TestDiscardedResultsReleaseMemory(t *testing.T) {
	table := newSessionTable()
	id := table.open(1, protocol.MaxSessions)
	for sequence := uint64(1); sequence < 4*protocol.MaxWindow; sequence++ {
		claimed(t, table, protocol.Header{Session: id, Sequence: sequence, Floor: max(sequence, 8) - 7}, 2)
	}
	if room := cap(table.sessions[id].answers); room > 1024 {
		t.Errorf("room for %d answers, and 8 are awaited", room)
	}
}

func TestDecodeSessionsRejectsInconsistentTables(t *testing.T) {
	tests := []struct {
		name   string
		frozen frozenSessions
		valid  bool
	}{
		{"none", frozenSessions{}, true},
		{"two in order", frozenSessions{9, []*session{{id: 3, floor: 1}, {id: 9, floor: 7}}}, true},
		{"number zero", frozenSessions{9, []*session{{id: 0, floor: 1}}}, false},
		{"the same number twice", frozenSessions{9, []*session{{id: 3, floor: 1}, {id: 3, floor: 1}}}, false},
		{"out of order", frozenSessions{9, []*session{{id: 9, floor: 1}, {id: 3, floor: 1}}}, false},
		{"a number that was not given out", frozenSessions{9, []*session{{id: 10, floor: 1}}}, false},
		{"no floor", frozenSessions{9, []*session{{id: 3, floor: 0}}}, false},
		{"a full window", frozenSessions{9, []*session{{id: 3, floor: 1, answers: make([]slot, protocol.MaxWindow)}}}, true},
		{"more than a window", frozenSessions{9, []*session{{id: 3, floor: 1, answers: make([]slot, protocol.MaxWindow+1)}}}, false},
		{"seen now", frozenSessions{9, []*session{{id: 3, floor: 1, lastActive: 50}}}, true},
		{"seen in the future", frozenSessions{9, []*session{{id: 3, floor: 1, lastActive: 51}}}, false},
		{"a full table", frozenSessions{MaxSessionsAtLevel3, numberedSessions(MaxSessionsAtLevel3)}, true},
		{"more than a table", frozenSessions{MaxSessionsAtLevel3 + 1, numberedSessions(MaxSessionsAtLevel3 + 1)}, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			d := protocol.Decoder{Rest: test.frozen.append(nil)}
			decodeSessions(&d, 50)
			if err := d.End(); (err == nil) != test.valid {
				t.Errorf("error %v, want valid: %t", err, test.valid)
			}
		})
	}
}

func TestDecodeSlotRejectsAnInvalidFlag(t *testing.T) {
	for flag, valid := range map[byte]bool{0: true, 1: true, 2: false, 255: false} {
		d := protocol.Decoder{Rest: []byte{flag, 0, 0, 0, 0, 0, 0}[:1+6*min(flag, 1)]}
		decodeSlot(&d)
		if (d.Err == nil) != valid {
			t.Errorf("flag %d: error %v", flag, d.Err)
		}
	}
}

func numberedSessions(n int) []*session {
	var sessions []*session
	for i := range n {
		sessions = append(sessions, &session{id: uint64(i + 1), floor: 1})
	}
	return sessions
}

func TestOpenSessionsAreListed(t *testing.T) {
	m := smallMachine(t)
	applied(t, m, commandLog(4, protocol.EncodeTick(70), protocol.AppendCommand(nil, protocol.KindRefresh, protocol.Header{Session: 1024}, nil)))
	want := []Session{{ID: 1024, Used: 3, Silent: 70, Floor: 1, Answers: 2}, {ID: 2048, Used: 3, Silent: 70, Floor: 2, Answers: 1}}
	if got := m.Sessions(); len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSessionsSettingLimitsSessions(t *testing.T) {
	m := New(nil)
	busy := opened(t, m, 1)
	owner := opened(t, m, 2)
	ephemeral := []protocol.Operation{set(t, "a", `1`), {Kind: protocol.OpEphemeral, Path: parsePath(t, "a"), Value: parseValue(t, `5000`)}}
	applied(t, m, commandLog(3, applyCommand(protocol.Header{Session: owner, Sequence: 1, Floor: 1}, nil, ephemeral)))
	for index := range uint64(30) {
		opened(t, m, 4+index)
	}
	fewer := []protocol.Operation{{Kind: protocol.OpSettings, Value: Settings{Sessions: 16}.Value()}}
	applied(t, m, commandLog(40, protocol.EncodeRaise(1)))
	applied(t, m, commandLog(41, applyCommand(protocol.Header{Session: busy, Sequence: 1, Floor: 1}, nil, fewer)))
	opened(t, m, 42)
	if left := m.sessions.sessions; len(left) != 16 || left[busy] == nil || left[owner] == nil {
		t.Errorf("%d sessions are left, want 16 with the one that has just written and the one that keeps an item", len(left))
	}
}
