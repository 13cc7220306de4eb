package protocol

import (
	"encoding/binary"
	"fmt"
	"io"

	"example.com/gstate/tree"
)

// MaxPartBytes is the maximum size of one backup [Part]. It is small enough not to
// delay heartbeats.
const MaxPartBytes = 512 << 10

// Part is one chunk of an encoded backup, uploaded by a [KindStage] command. Only
// one backup can be staged at a time: part 0 of another restore discards the
// current one.
type Part struct {
	// Restore is a unique ID shared by all parts of one restore.
	Restore uint64
	// Number is the part's position, from 0. Part 0 must be applied first.
	Number uint64
	// Bytes is the content, 1 to [MaxPartBytes] bytes.
	Bytes []byte
}

// Parts identifies a completely staged backup in a [KindRestore] command.
type Parts struct {
	// Restore is the ID that the parts share, and Count is the number of parts.
	Restore, Count uint64
}

// EncodePart returns the body of a [KindStage] command. The error wraps
// [tree.ErrInvalid] if the part is empty or larger than [MaxPartBytes].
func EncodePart(p Part) ([]byte, error) {
	if err := p.validate(); err != nil {
		return nil, err
	}
	body := binary.AppendUvarint(nil, p.Restore)
	body = binary.AppendUvarint(body, p.Number)
	return append(body, p.Bytes...), nil
}

func decodePart(d *Decoder) Part {
	part := Part{Restore: d.Uvarint(), Number: d.Uvarint()}
	part.Bytes = d.Bytes(uint64(len(d.Rest)))
	return part
}

func (p Part) validate() error {
	if n := len(p.Bytes); n == 0 || n > MaxPartBytes {
		return fmt.Errorf("%w: backup part has %d bytes; it must have 1 to %d", tree.ErrInvalid, n, MaxPartBytes)
	}
	return nil
}

// EncodeRestore returns the body of a [KindRestore] command that takes effect only
// if all conditions hold. It returns the same errors as [EncodeBody].
func EncodeRestore(p Parts, conditions []Condition) ([]byte, error) {
	body, err := EncodeBody(Transaction{Conditions: conditions})
	if err != nil {
		return nil, err
	}
	return append(binary.AppendUvarint(binary.AppendUvarint(nil, p.Restore), p.Count), body...), nil
}

// MaxRestoreFloor is the highest [RestorePoint].Floor. Revisions up to it are exact
// in JavaScript and fit the 16 digits of the keys that [OpCreate] generates.
const MaxRestoreFloor = 1<<53 - 1

// RestorePoint says how a [KindRestoreAt] command continues the revisions.
type RestorePoint struct {
	// Floor is the lowest revision that the restore may get, at most [MaxRestoreFloor].
	Floor uint64
	// Foreign reports that the backup may come from another cluster, whose clients
	// remember revisions that mean nothing here. Every item then counts as modified by
	// the restore, even if it is equal in both states.
	Foreign bool
}

// EncodeRestoreAt is like [EncodeRestore], for a [KindRestoreAt] command.
func EncodeRestoreAt(p Parts, at RestorePoint, conditions []Condition) ([]byte, error) {
	if err := (Command{Kind: KindRestoreAt, Point: at}).Validate(); err != nil {
		return nil, err
	}
	body, err := EncodeRestore(p, conditions)
	if err != nil {
		return nil, err
	}
	return append(append(binary.AppendUvarint(nil, at.Floor), FlagByte(at.Foreign)), body...), nil
}

// WriteStaged writes valid operations to w, as the content of the parts of a [KindApplyStaged]
// command. The encoding of each must not exceed twice [MaxCommandBytes]. It fails only if w fails.
func WriteStaged(w io.Writer, operations []Operation) error {
	_, err := w.Write(AppendChecksummed(nil, binary.AppendUvarint(nil, uint64(len(operations)))))
	for i := 0; i < len(operations) && err == nil; i++ {
		_, err = w.Write(AppendChecksummed(nil, AppendOperations(nil, operations[i:i+1])))
	}
	return err
}

// EncodeApplyStaged returns the body of a [KindApplyStaged] command that adds at most the given memory.
// It returns the same errors as [EncodeBody].
func EncodeApplyStaged(p Parts, memory uint64, conditions []Condition) ([]byte, error) {
	body, err := EncodeRestore(p, conditions)
	return append(binary.AppendUvarint(nil, memory), body...), err
}
