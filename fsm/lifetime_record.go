package fsm

import (
	"encoding/binary"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// lifetime is a decoded lifetime record.
type lifetime struct {
	key     string
	path    tree.Path
	created uint64
	// ttl is 0 if there is no lease, and due is 0 until the lease has started.
	ttl, due uint64
	// hasOwners reports that the item has owners. The second flag reports that it has
	// dependents or on-leave operations.
	hasOwners, hasCascade bool
	compact               bool
	// empty is the mark of OpDeleteWhenEmpty.
	empty emptyMark
}

func (l lifetime) isSession() bool { return l.path == nil }

func (l lifetime) started() bool { return l.due > 0 }

// linked reports whether other records or the "beneath" index refer to the record.
func (l lifetime) linked() bool { return l.hasOwners || l.hasCascade }

// compactable reports whether the record, given a lease, can be compact.
func (l lifetime) compactable() bool { return !l.linked() && l.empty == unmarked && isPlainKey(l.key) }

// decodeLifetime decodes a lifetime record.
func decodeLifetime(record tree.Item) lifetime {
	read := decodeFields(record)
	if isPlainKey(read.key) {
		read.path = slices.Clip(appendKeyPath(make(tree.Path, 0, 4), read.key))
	} else if encoded, ok := record.Child(fieldPath); ok {
		read.path, _, _ = tree.Internals.ConsumePath(encoded.Value().Bytes()) // written by tree.Internals.AppendPath
	}
	return read
}

// decodeFields is like decodeLifetime, but omits the path and allocates nothing.
func decodeFields(record tree.Item) lifetime {
	read := lifetime{key: record.Key(), compact: record.IsLeaf()}
	if read.compact {
		var b [protocol.CompactBytes]byte
		copy(b[:], record.Value().Bytes())
		read.created, read.ttl, read.due = binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:])
		return read
	}
	for name, field := range record.Children() {
		switch name {
		case fieldCreated:
			read.created = uint64(field.Value().Int())
		case fieldTTL:
			read.ttl = uint64(field.Value().Int())
		case fieldDue:
			read.due = uint64(field.Value().Int())
		case fieldEmpty:
			read.empty = emptyMark(field.Value().Int())
		case fieldOwners:
			read.hasOwners = true
		case fieldDependents, fieldOnLeave:
			read.hasCascade = true
		}
	}
	return read
}

// hasLease reports whether a record has a lease.
func hasLease(record tree.Item) bool { return record.IsLeaf() || has(record, fieldTTL) }

// store writes a record that is not linked, in the form that record.compact selects.
func (l lifetimeIndex) store(record lifetime) {
	at := tree.Path{indexRecords, record.key}
	if record.compact {
		b := make([]byte, 0, protocol.CompactBytes)
		for _, n := range [...]uint64{record.created, record.ttl, record.due} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		l.set(at, tree.BytesValue(b))
		return
	}
	fields := map[string]tree.Value{fieldCreated: tree.IntValue(int64(record.created))}
	if !isPlainKey(record.key) {
		fields[fieldPath] = tree.BytesValue(tree.Internals.AppendPath(nil, record.path))
	}
	if record.empty != unmarked {
		fields[fieldEmpty] = tree.IntValue(int64(record.empty))
	}
	l.set(at, tree.ObjectValue(fields))
	if record.ttl > 0 {
		l.storeLease(record)
	}
}

// storeLease writes the ttl and due of a record. A due of 0 is stored too, so that a record does not grow when
// its lease starts.
func (l lifetimeIndex) storeLease(record lifetime) {
	if record.compact {
		l.store(record)
		return
	}
	l.set(tree.Path{indexRecords, record.key, fieldTTL}, tree.IntValue(int64(record.ttl)))
	l.set(tree.Path{indexRecords, record.key, fieldDue}, tree.IntValue(int64(record.due)))
}
