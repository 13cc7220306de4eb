package protocol

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"iter"

	"example.com/gstate/tree"
)

// A large revert goes the way of a restore: it is staged, prepared in the background, and switched to in
// one short step. Its parts hold the operations that turn the item into its past, and not the past
// itself, so its cost follows the differences. They are applied one by one to a tree that has only that
// item, and are never all in memory. KindRevert then grafts the result onto the state.
//
// Items record the revision that wrote them, so the preparation must know the revert's revision while
// other commands take the next ones. As for a restore, the command therefore names a floor.

// Revert is the body of a [KindRevert] command, without its conditions.
type Revert struct {
	// Path is the item that the operations change, and Parts holds them as [WriteRevert] encodes them.
	Path  tree.Path
	Parts Parts
	// Floor is the lowest revision that the revert may get, at most [MaxRestoreFloor]. A fsm.Preparation is
	// of no use once another change has taken that revision.
	Floor uint64
	// Memory is the most that the revert adds to fsm.State.Memory; see fsm.State.RevertedMemory.
	Memory uint64
}

// EncodeRevert returns the body of a [KindRevert] or [KindPrepareRevert] command that takes effect only if
// all conditions hold. It returns the same errors as [EncodeBody].
func EncodeRevert(r Revert, conditions []Condition) ([]byte, error) {
	if err := (Command{Kind: KindRevert, Path: r.Path, Point: RestorePoint{Floor: r.Floor}}).Validate(); err != nil {
		return nil, err
	}
	body, err := EncodeApplyStaged(r.Parts, r.Memory, conditions)
	return append(tree.Internals.AppendPath(binary.AppendUvarint(nil, r.Floor), r.Path), body...), err
}

// revertSectionBytes is the size at which WriteRevert begins a new checksummed section.
const revertSectionBytes = 64 << 10

// WriteRevert writes valid operations to w, as the content of the parts of a [KindRevert] command for
// path. They must be at or below path, and of the kinds [OpSet], [OpPut], [OpInsert], [OpDelete], [OpPersist]
// and [OpDeclare]. The encoding of each must not exceed [MaxCommandBytes] by more than a half. WriteRevert
// fails only if w fails. It omits Spares: from [ProtectLevel] on, the whole command has [SpareTemporary].
func WriteRevert(w io.Writer, path tree.Path, operations iter.Seq[Operation]) error {
	var section []byte
	previous := path
	for o := range operations {
		// An operation omits the keys that it shares with the previous one. Long paths could otherwise
		// make the parts far larger than the items.
		shared := 0
		for shared < min(len(previous), len(o.Path)) && previous[shared] == o.Path[shared] {
			shared++
		}
		previous, o.Path = o.Path, o.Path[shared:]
		section = tree.Internals.AppendPath(append(binary.AppendUvarint(section, uint64(shared)), byte(o.Kind)), o.Path)
		if o.Kind.CarriesValue() {
			section = tree.Internals.AppendValue(section, o.Value)
		}
		if len(section) >= revertSectionBytes {
			if _, err := w.Write(AppendChecksummed(nil, section)); err != nil {
				return err
			}
			section = section[:0]
		}
	}
	var end []byte
	if len(section) > 0 {
		end = AppendChecksummed(nil, section)
	}
	_, err := w.Write(AppendChecksummed(end, nil))
	return err
}

// AppendChecksummed appends section to dst, preceded by its length and CRC-32C.
func AppendChecksummed(dst, section []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(section)))
	dst = binary.LittleEndian.AppendUint32(dst, crc32.Checksum(section, Castagnoli))
	return append(dst, section...)
}
