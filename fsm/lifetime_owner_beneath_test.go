package fsm

import (
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func TestRemovalFindsOnLeaveOperationsUnderEveryFormOfKey(t *testing.T) {
	long := strings.Repeat("l", maxPlainKey)
	for _, level := range []Level{orderedLevel - 1, KnownLevel} {
		for i, parent := range []tree.Path{{"a"}, {""}, {"7", "é"}, {long, "a"}} {
			d := newDriver(t, level)
			register := func(group string) {
				leave := []Operation{write(OpSet, word(1), "left", group)}
				d.must(write(OpSet, numbered(100), parent.Child(group)...), Operation{Kind: OpOnLeave, Path: parent.Child(group, "7"), Leave: leave})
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
