package fsm

import (
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestRemovalFindsOnLeaveOperationsUnderEveryFormOfKey(t *testing.T) {
	long := strings.Repeat("l", protocol.MaxPlainKey)
	for _, level := range []protocol.Level{protocol.OrderedLevel - 1, protocol.KnownLevel} {
		for i, parent := range []tree.Path{{"a"}, {""}, {"7", "é"}, {long, "a"}} {
			d := newDriver(t, level)
			register := func(group string) {
				leave := []protocol.Operation{write(protocol.OpSet, word(1), "left", group)}
				d.must(write(protocol.OpSet, numbered(100), parent.Child(group)...), protocol.Operation{Kind: protocol.OpOnLeave, Path: parent.Child(group, "7"), Leave: leave})
			}
			register("g")
			register("group")
			d.must(deletion(parent.Child("g")...))
			if !d.item("left", "g").Exists() || d.item("left", "group").Exists() {
				t.Errorf("level %d, parent %d: the items that have left are %v", level, i, d.item("left").Value())
			}
		}
	}
}
