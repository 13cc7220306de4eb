package protocol

import (
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func TestCommandString(t *testing.T) {
	stage, restore := restoring()
	apply := Command{Kind: KindApply, Header: Header{7, 3, 1},
		Conditions: []Condition{{Kind: CondUnmodified, Path: tree.Path{"a"}, Revision: 5}},
		Operations: []Operation{
			set(t, "a.b", `{"c":[1]}`), {Kind: OpExpire, Value: tree.IntValue(50)}, {Kind: OpKeepWhile, Path: tree.Path{"x.y"}, Keeper: tree.Path{"k"}},
			{Kind: OpOnLeave, Path: tree.Path{"a"}, Leave: []Operation{set(t, "b", `1`), {Kind: OpRemove, Path: tree.Path{"c"}}}},
		},
		HasElse: true, Else: []Operation{set(t, "long", `"`+strings.Repeat("x", 1000)+`"`)}}
	for _, test := range []struct {
		command Command
		want    string
	}{
		{Command{Kind: KindOpenSession}, "open-session"},
		{Command{Kind: KindTick, Elapsed: 250}, "tick 250 ms"},
		{Command{Kind: KindRaise, Raise: 2}, "raise to level 2"},
		{Command{Kind: KindLeave, Header: Header{Session: 7}}, "leave 7"},
		{Command{Kind: 99}, "command(99)"},
		{stage, "stage 4096-300: part 2 of restore 300, 4 bytes"},
		{restore, "restore 4096-300: 3 parts of restore 300; if unmodified since 9 ."},
		{apply, `apply 7-3: if unmodified since 5 a; set a.b {"c":[1]}; expire 50 ms; keep-while "x.y" k; ` +
			`on-leave a (set b 1 & remove c); else; set long "` + strings.Repeat("x", pathTextMax-1) + "..."},
	} {
		if got := test.command.String(); got != test.want {
			t.Errorf("got  %s\nwant %s", got, test.want)
		}
	}
}
