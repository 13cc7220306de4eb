package protocol

import (
	"encoding/binary"
	"fmt"

	"example.com/gstate/tree"
)

// A session deduplicates the attempts of one node. A client that repeats a request may reach another
// node, or the same one after a restart, and so another session. Its Key names the command across
// sessions: the Answer that goes into the session's slot is also stored under the key, and a later
// command with that key gets this Answer in place of being applied.
//
// The keys are a branch of the lifetime index, so snapshots and checkpoints cover them and a restore
// keeps them. They are not part of State.Memory, because a removal must never need room. A backup has
// no keys, so a cluster knows none of those that its predecessor stored; see State.KeyMayBeLost.
// fsm/idempotency_store.go describes the branch.

const (
	// MaxKeyBytes is the most memory that the stored keys take, whatever [Key].Capacity says.
	MaxKeyBytes = 16 << 20
	// KeyCallers is the number of groups into which callers are divided. The largest group loses its
	// oldest key first, so a busy caller does not displace the keys of other groups.
	KeyCallers = 64
	// keyTag precedes a Key in the encoding of a command, and noteTag its Note, if it has one.
	keyTag, noteTag = 'k', 'n'
)

// Key is the idempotency key of a [KindApply] or restore command. The first command with a
// key is applied, and the others get its [Answer], or [CodeKeyReused] if their Request
// differs. A key is kept for one to two times [SessionTTL], unless newer keys displace it.
//
// From feature level 10, a displaced key leaves a hash of its ID, and each command with that ID
// gets [CodeAnswered]. A hash is kept for one to two times SessionTTL too, unless newer hashes displace it.
// The hashes may take four times the Capacity, at least 1 MiB and at most 16 MiB, which holds a million.
type Key struct {
	// Caller is a hash of the caller's identity.
	Caller uint8
	// ID is a hash of the caller's identity and its key, and Request a hash of what it asked for.
	ID, Request [16]byte
	// Earliest protects a retry from a key that is no longer stored. It is the lowest revision
	// that an earlier attempt can have created. If the key of a command with such a revision
	// was discarded, an unknown key gets [CodeAnswered]. From feature level 5 that applies
	// whenever fsm.State.KeyMayBeLost. A first attempt has the highest number. With 0 the
	// command is only a lookup, and an unknown key gets [CodeNotFound].
	Earliest uint64
	// Capacity is the memory that all keys may take, in bytes.
	Capacity uint64
	// Note, unless it is zero, is appended to the [Answer].Results of a command that succeeds, as an array.
	// A repetition can thus learn what the first request knew beside the result.
	Note Note
}

// Note holds numbers that a caller stores with its [Key].
type Note [8]int64

// AppendKey appends key to a body from [EncodeBody], [EncodeRestore] or [EncodeRestoreAt].
// The error wraps [tree.ErrTooLarge].
func AppendKey(body []byte, key Key) ([]byte, error) {
	body = append(append(append(body, keyTag, key.Caller), key.ID[:]...), key.Request[:]...)
	body = binary.AppendUvarint(binary.AppendUvarint(body, key.Earliest), key.Capacity)
	if key.Note != (Note{}) {
		body = append(body, noteTag)
		for _, number := range key.Note {
			body = binary.AppendUvarint(body, uint64(number))
		}
	}
	if len(body) > MaxCommandBytes-MaxHeaderBytes {
		return nil, fmt.Errorf("%w: command with its idempotency key exceeds the limit of %d bytes; split it into several writes", tree.ErrTooLarge, MaxCommandBytes)
	}
	return body, nil
}

// key reads the Key that may follow a transaction.
func (d *Decoder) key() *Key {
	if len(d.Rest) == 0 || d.Rest[0] != keyTag {
		return nil
	}
	d.byte()
	key := &Key{Caller: d.byte()}
	copy(key.ID[:], d.Bytes(uint64(len(key.ID))))
	copy(key.Request[:], d.Bytes(uint64(len(key.Request))))
	key.Earliest, key.Capacity = d.Uvarint(), d.Uvarint()
	if len(d.Rest) > 0 && d.Rest[0] == noteTag {
		d.byte()
		for i := range key.Note {
			key.Note[i] = int64(d.Uvarint())
		}
	}
	return key
}
