package fsm

import (
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// keptBuffer reports whether list has memory, and fails the test if that refers to anything.
func keptBuffer[T any](t *testing.T, list []T) bool {
	t.Helper()
	for i, element := range list[:cap(list)] {
		if !reflect.ValueOf(element).IsZero() {
			t.Fatalf("element %d of a buffer is %+v", i, element)
		}
	}
	return cap(list) > 0
}

func TestBuffersOfABatchRetainNothing(t *testing.T) {
	for items, wantKept := range map[int]bool{50: true, 2 * maxBufferLength: false} {
		d := newDriver(t, protocol.KnownLevel)
		check := func(name string, kept bool) {
			if kept != wantKept {
				t.Errorf("after a write of %d items, the buffer %s is kept: %t", items, name, kept)
			}
		}
		d.fill(tree.Path{"taken"}, items, day())
		check("operations", keptBuffer(t, d.buffers.operations))
		check("newRecords", keptBuffer(t, d.buffers.newRecords))
		d.must(slices.Concat(series(items, func(i int) []protocol.Operation { return []protocol.Operation{deletion("taken", scatteredKey(i))} })...)...)
		check("temporary", keptBuffer(t, d.buffers.temporary))
		check("keys", keptBuffer(t, d.buffers.keys))
		missing := series(items, func(i int) protocol.Condition {
			return protocol.Condition{Kind: protocol.CondMissing, Path: tree.Path{scatteredKey(i)}}
		})
		d.send(d.encode(protocol.Transaction{Conditions: missing, Operations: []protocol.Operation{deletion("taken")}}))
		check("conditions", keptBuffer(t, d.buffers.conditions))
	}
}
