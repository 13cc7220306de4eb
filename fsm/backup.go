package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A backup holds the items, their lifetimes and the quotas, but no sessions or Raft
// state. docs/internals/formats.md specifies the layout.
//
// A restore copies the backup into the log unchanged (see restore.go), so a new
// backup version also needs a new feature level.
const (
	backupMagic   = "gs-backup\n"
	backupVersion = 1
	// declaredBackupVersion has the same layout, and operations that need DeclareLevel. A backup without
	// them keeps the first version, which every release can read.
	declaredBackupVersion = 2
	// keepsBackupVersion has the same layout again, and on-leave operations or quota patterns that need level 10.
	keepsBackupVersion = 3
)

// version returns the lowest version that has all operations of b.
func (b Backup) version() uint16 {
	level := b.Level()
	switch {
	case level >= protocol.KeepLevel:
		return keepsBackupVersion
	case level >= protocol.DeclareLevel:
		return declaredBackupVersion
	}
	return backupVersion
}

// Backup is a portable copy of the state: the items, their lifetimes and the
// quotas. It contains no sessions, membership or other Raft state.
type Backup struct {
	// Cluster is the name of the source cluster.
	Cluster string
	// Taken is the time of the backup in milliseconds since the Unix epoch.
	Taken uint64
	// Tree holds the items with their metadata and revision. It must not be nil.
	Tree *tree.Tree
	// Lives holds the operations that recreate item lifetimes, declarations and quotas after the tree
	// is restored. See [State.Lasting].
	Lives []protocol.Operation
}

// Encode writes b to w in the format that [DecodeBackup] reads. It fails only if w
// fails.
func (b Backup) Encode(w io.Writer) error {
	about := binary.AppendUvarint(nil, b.Taken)
	about = binary.AppendUvarint(about, uint64(len(b.Cluster)))
	about = append(about, b.Cluster...)
	head := binary.BigEndian.AppendUint16([]byte(backupMagic), b.version())
	if _, err := w.Write(protocol.AppendChecksummed(head, about)); err != nil {
		return err
	}
	if err := b.Tree.Encode(w); err != nil {
		return err
	}
	_, err := w.Write(protocol.AppendChecksummed(nil, protocol.AppendOperations(nil, b.Lives)))
	return err
}

// DecodeBackup reads source to its end and verifies the whole backup. The error
// wraps [tree.ErrCorrupt], [tree.ErrVersion] or an error from source. Malformed
// input never causes a panic.
func DecodeBackup(source io.Reader) (Backup, error) { return DecodeBackupWithin(source, math.MaxInt64) }

// DecodeBackupWithin is like [DecodeBackup], but stops with a [*QuotaError] as soon as
// it finds that [Backup.Memory] exceeds limit.
func DecodeBackupWithin(source io.Reader, limit int64) (Backup, error) {
	b, err := readBackup(source, limit)
	if errors.Is(err, tree.ErrMemory) {
		err = &QuotaError{What: protocol.QuotaMemory, Would: uint64(limit) + 1, Limit: uint64(limit)}
	}
	if err != nil {
		return Backup{}, fmt.Errorf("backup: %w", err)
	}
	return b, nil
}

func readBackup(source io.Reader, limit int64) (b Backup, err error) {
	version, err := readBackupHead(source)
	if err != nil {
		return b, err
	}
	about, err := readChecksummed(source, limit)
	if err != nil {
		return b, fmt.Errorf("header: %w", err)
	}
	d := protocol.Decoder{Rest: about}
	b.Taken = d.Uvarint()
	b.Cluster = string(d.Bytes(d.Uvarint()))
	if err := d.End(); err != nil {
		return b, fmt.Errorf("header: %w", err)
	}
	b.Tree, err = tree.Internals.DecodeWithin(source, limit)
	if err != nil {
		return b, err
	}
	b.Lives, err = readLifetimes(source, limit-b.Tree.Root().Memory())
	if err != nil {
		return b, fmt.Errorf("item lifetimes: %w", err)
	}
	if version != b.version() {
		return b, fmt.Errorf("%w: the operations are not those of backup version %d", tree.ErrCorrupt, version)
	}
	if limit < math.MaxInt64 && restoredMemory(protocol.KnownLevel, b, nil, noSettings, limit) > limit {
		return b, tree.ErrMemory
	}
	if err := expectEnd(source); err != nil {
		return b, fmt.Errorf("end of file: %w", err)
	}
	return b, nil
}

func readBackupHead(source io.Reader) (version uint16, err error) {
	var head [len(backupMagic) + 2]byte
	if _, err := io.ReadFull(source, head[:]); err != nil {
		return 0, shortRead(err)
	}
	if string(head[:len(backupMagic)]) != backupMagic {
		return 0, fmt.Errorf("%w: not a gstate backup (wrong magic bytes)", tree.ErrCorrupt)
	}
	version = binary.BigEndian.Uint16(head[len(backupMagic):])
	if version < backupVersion || version > keepsBackupVersion {
		return 0, fmt.Errorf("%w: backup version %d is not supported by this release", tree.ErrVersion, version)
	}
	return version, nil
}

// readLifetimes reads a backup's operations and rejects any that State.Lasting cannot
// produce, or that need more than limit bytes of memory.
func readLifetimes(source io.Reader, limit int64) ([]protocol.Operation, error) {
	section, err := readChecksummed(source, limit+1) // an empty list has 1 byte
	if err != nil {
		return nil, err
	}
	if limit < math.MaxInt64/2 && leastMemory(section) > limit {
		return nil, tree.ErrMemory
	}
	d := protocol.Decoder{Rest: section}
	operations := protocol.ReadList(&d, protocol.Unlimited, protocol.DecodeOperation)
	if err := d.End(); err != nil {
		return nil, err
	}
	for i, o := range operations {
		err := o.Validate()
		if err == nil && (!allowedInBackup(o.Kind) || len(o.Path) == 0 && o.Kind != protocol.OpQuota) {
			err = fmt.Errorf("this %v operation is not allowed in a backup", o.Kind)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: operation %d: %w", tree.ErrCorrupt, i+1, err)
		}
	}
	return operations, nil
}

// leastMemory returns a low estimate of the memory that a backup's encoded operations took in the state
// that they came from. It also bounds the memory for decoding them, and builds no values.
func leastMemory(section []byte) (memory int64) {
	e := protocol.Estimator{Rest: section}
	for n := e.Uvarint(); n > 0 && len(e.Rest) > 0; n-- {
		kind, _ := e.OperationKind()
		e.SkipPath()
		if kind == protocol.OpDeclare || kind == protocol.OpExpire {
			items, _, _ := e.SkipValue()
			memory += max(items-1, 0) * protocol.DecodedItemBytes // a valid one has a leaf
			memory += tree.Internals.EstimateMemory(1, 0)
			continue
		}
		memory += 2 * tree.Internals.EstimateMemory(1, 64) // the two entries that link an item to an owner
		switch {
		case kind.CarriesValue():
			items, _, _ := e.SkipValue()
			memory += items * protocol.DecodedItemBytes
		case kind == protocol.OpKeepWhile:
			e.SkipPath()
		case kind == protocol.OpOnLeave:
			memory += e.OnLeaveMemory().Narrow
		}
	}
	return memory
}

// readChecksummed is the inverse of AppendChecksummed, for a section of at most limit bytes.
func readChecksummed(r io.Reader, limit int64) ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, shortRead(err)
	}
	if int64(binary.LittleEndian.Uint32(head[:])) > limit {
		return nil, tree.ErrMemory
	}
	return readSection(r, binary.LittleEndian.Uint32(head[:]), binary.LittleEndian.Uint32(head[4:]))
}
