package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
)

// batchBuffers has the empty lists that one batch of a [Machine] leaves to the next. Commands that claim or
// acknowledge many tasks would otherwise allocate them again in each batch.
type batchBuffers struct {
	conditions            []protocol.Condition
	operations            []protocol.Operation
	newRecords, temporary []lifetime
	keys                  []string
}

// useBuffers gives the lists to a new batch.
func (b *batch) useBuffers(from batchBuffers) {
	b.decoder.Conditions, b.decoder.Operations, b.draft.newRecords = from.conditions, from.operations, from.newRecords
	b.draft.removed.temporary, b.draft.removed.keys = from.temporary, from.keys
}

// releaseBuffers takes the lists from a batch that has ended.
func (b *batch) releaseBuffers() batchBuffers {
	noRecord := func(l lifetime) bool { return l.created == 0 }
	return batchBuffers{
		conditions: recycled(b.decoder.Conditions, func(c protocol.Condition) bool { return c.Kind == 0 && c.Path == nil }),
		operations: recycled(b.decoder.Operations, func(o protocol.Operation) bool { return o.Kind == 0 && o.Path == nil }),
		newRecords: recycled(b.draft.newRecords, noRecord),
		temporary:  recycled(b.draft.removed.temporary, noRecord),
		keys:       recycled(b.draft.removed.keys, func(key string) bool { return key == "" }),
	}
}

// maxBufferLength bounds the memory that a machine keeps between batches.
const maxBufferLength = 512

// recycled returns an empty list with the memory of list, or nil if that is too large. It clears the elements up to the
// first unused one, so that the list retains nothing, and a small batch does not pay for an earlier large one.
func recycled[T any](list []T, unused func(T) bool) []T {
	if cap(list) > maxBufferLength {
		return nil
	}
	list = list[:cap(list)]
	end := slices.IndexFunc(list, unused)
	if end < 0 {
		end = len(list)
	}
	clear(list[:end])
	return list[:0]
}
