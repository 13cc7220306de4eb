package fsm

import "testing"

// settingsCommand returns a command with an OpSettings operation.
func settingsCommand() Command {
	configured := Settings{KeyBytes: 100, Depth: 16, ValueBytes: 65536, Watches: 200, Voters: 5}
	return Command{
		Kind:       KindApply,
		Header:     Header{Session: 4096, Sequence: 300, Floor: 7},
		Operations: []Operation{{Kind: OpSettings, Value: configured.Value()}},
	}
}

func TestSessionsSettingLimitsSessions(t *testing.T) {
	m := New(nil)
	busy := opened(t, m, 1)
	owner := opened(t, m, 2)
	ephemeral := []Operation{set(t, "a", `1`), {Kind: OpEphemeral, Path: parsePath(t, "a"), Value: parseValue(t, `5000`)}}
	applied(t, m, commandLog(3, applyCommand(Header{owner, 1, 1}, nil, ephemeral)))
	for index := range uint64(30) {
		opened(t, m, 4+index)
	}
	fewer := []Operation{{Kind: OpSettings, Value: Settings{Sessions: 16}.Value()}}
	applied(t, m, commandLog(40, EncodeRaise(1)))
	applied(t, m, commandLog(41, applyCommand(Header{busy, 1, 1}, nil, fewer)))
	opened(t, m, 42)
	if left := m.sessions.sessions; len(left) != 16 || left[busy] == nil || left[owner] == nil {
		t.Errorf("%d sessions are left, want 16 with the one that has just written and the one that keeps an item", len(left))
	}
}
