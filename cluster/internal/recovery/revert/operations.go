package revert

import (
	"iter"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// operations returns an iterator over the operations that turn Old into New. It holds one at a time.
func (p *Plan) operations() iter.Seq[protocol.Operation] {
	return func(yield func(protocol.Operation) bool) {
		for change := range tree.Internals.DiffWrites(p.Old, p.New, p.Path) {
			var more bool
			switch {
			case !change.New.Exists():
				more = yield(protocol.Operation{Kind: protocol.OpDelete, Path: change.Path})
			case !change.Old.Exists(): // unlike a put, an insert does not overwrite a leaf above the item
				more = p.yieldPieces(yield, protocol.OpInsert, change.Path, change.New)
			default:
				more = p.yieldPieces(yield, protocol.OpPut, change.Path, change.New)
			}
			if !more {
				return
			}
		}
		for _, d := range p.declare {
			if !yield(protocol.Declare{Declaration: d, Optional: true}.Operation()) {
				return
			}
		}
		for _, at := range p.persist {
			if !yield(protocol.Operation{Kind: protocol.OpPersist, Path: at}) {
				return
			}
		}
	}
}

// pieceBytes is the size above which an item is written in several operations, so that no member has to
// hold its whole encoding beside its value.
const pieceBytes = 256 << 10

// yieldPieces yields the operations that write item to path, and returns false if yield has. The first
// operation has the given kind.
func (p *Plan) yieldPieces(yield func(protocol.Operation) bool, kind protocol.OperationKind, path tree.Path, item tree.Item) bool {
	if item.IsLeaf() || item.Memory() <= pieceBytes {
		return yield(protocol.Operation{Kind: kind, Path: path, Value: item.Value()})
	}
	if !yield(protocol.Operation{Kind: kind, Path: path, Value: p.skeleton(path, item)}) {
		return false
	}
	piece, bytes, left := make(map[string]tree.Value), int64(0), item.Len()
	for key, child := range item.Children() {
		if left--; child.Memory() <= pieceBytes {
			piece[key], bytes = child.Value(), bytes+child.Memory()
		} else if !p.yieldPieces(yield, protocol.OpPut, path.Child(key), child) {
			return false
		}
		if bytes > pieceBytes || left == 0 {
			if !yield(protocol.Operation{Kind: protocol.OpSet, Path: path, Value: tree.ObjectValue(piece)}) {
				return false
			}
			piece, bytes = make(map[string]tree.Value), 0
		}
	}
	return true
}

// workingMemory estimates the memory that the operations take when they are applied in one step, from
// listing them to journaling them. It stops early with any result above limit.
func (p *Plan) workingMemory(limit int64) (bytes int64) {
	// operationBytes is the memory of an operation, and valueBytes that of one item of its value.
	const operationBytes, valueBytes = 768, 96
	bytes = int64(len(p.declare)) * operationBytes
	for change := range tree.Internals.DiffWrites(p.Old, p.New, p.Path) {
		if bytes += operationBytes + int64(change.New.Count())*valueBytes + int64(change.New.Bytes()); bytes > limit {
			break
		}
	}
	return bytes
}
