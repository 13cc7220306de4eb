package fsm

import (
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The figures are State.Memory in release 21d5edaf. Never change them.
func TestNarrowModelMatchesItsRelease(t *testing.T) {
	for fields, want := range map[int]int64{8: 8220, 24: 14172, 40: 24138} {
		d := newDriver(t, 6)
		d.must(write(protocol.OpSet, counters(fields), "users", "x"), onLeave(tree.Path{"users", "x"}, write(protocol.OpSet, counters(fields), "y")))
		if got := d.State().MemoryUnder(protocol.MemoryModel(6)); got != want {
			t.Errorf("%d fields: counted %d bytes, want %d", fields, got, want)
		}
	}
}
