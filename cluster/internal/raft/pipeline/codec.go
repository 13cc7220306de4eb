// Package pipeline replicates log entries to a follower without waiting for its responses.
//
// hashicorp/raft's own pipeline can deadlock (hashicorp/raft#612), makes the follower fsync once per
// message, and sends a backlog only as fast as new entries arrive. This one replaces it, and also
// carries commit notifications. It handles only the normal case: after any failure or rejection it
// closes, and Raft falls back to one RPC at a time. docs/internals/formats.md describes the messages.
package pipeline

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	// MessageBytes limits the entry data in a message that has more than one entry. If a link does
	// not carry one message within the timeout, Raft falls back to RPCs, which have no fixed timeout.
	MessageBytes = 1 << 20
	// messageEntries limits the number of entries in a message.
	messageEntries = 1024
	// maxBodyBytes fits a message of one entry with the largest command.
	maxBodyBytes = protocol.MaxCommandBytes + MessageBytes

	frameHeaderBytes   = 4 + 4
	messageHeaderBytes = 1 + 4*8
	entryHeaderBytes   = 1 + 8 + 8 + 4
	ackBytes           = 1 + 3*8
)

var (
	order      = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// position identifies a log entry.
type position struct{ index, term uint64 }

// message is an AppendEntries request.
type message struct {
	term     uint64
	previous position
	commit   uint64
	entries  []*raft.Log
	// wantsAck is false for a commit notification.
	wantsAck bool
}

// last returns the position of the last entry, which is the previous one if m has none.
func (m *message) last() position {
	if len(m.entries) == 0 {
		return m.previous
	}
	entry := m.entries[len(m.entries)-1]
	return position{entry.Index, entry.Term}
}

// ack is the response to one or more consecutive messages.
type ack struct {
	success bool
	// term is the follower's term. index is the last entry of those messages.
	term, index uint64
	// bytes is the total size of their frames.
	bytes uint64
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// beginFrame empties buf and reserves the header, which endFrame fills in.
func beginFrame(buf []byte) []byte { return append(buf[:0], make([]byte, frameHeaderBytes)...) }

func endFrame(frame []byte) []byte {
	body := frame[frameHeaderBytes:]
	order.PutUint32(frame, uint32(len(body)))
	order.PutUint32(frame[4:], crc32.Checksum(body, castagnoli))
	return frame
}

// readFrame returns the verified body of the next frame, in new memory.
func readFrame(r io.Reader, limit uint32) ([]byte, error) {
	var header [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	size := order.Uint32(header[:])
	if size > limit {
		return nil, fmt.Errorf("%w: replication frame has %d bytes, the limit is %d", tree.ErrCorrupt, size, limit)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	if crc32.Checksum(body, castagnoli) != order.Uint32(header[4:]) {
		return nil, fmt.Errorf("%w: checksum mismatch in a replication frame", tree.ErrCorrupt)
	}
	return body, nil
}

// frame encodes m into buf.
func (m *message) frame(buf []byte) []byte {
	buf = append(beginFrame(buf), boolByte(m.wantsAck))
	for _, number := range [...]uint64{m.term, m.previous.index, m.previous.term, m.commit} {
		buf = order.AppendUint64(buf, number)
	}
	for _, entry := range m.entries {
		appended := int64(0)
		if !entry.AppendedAt.IsZero() {
			appended = entry.AppendedAt.UnixNano()
		}
		buf = order.AppendUint64(append(buf, byte(entry.Type)), entry.Term)
		buf = order.AppendUint64(buf, uint64(appended))
		buf = append(order.AppendUint32(buf, uint32(len(entry.Data))), entry.Data...)
	}
	return endFrame(buf)
}

var errMalformed = fmt.Errorf("%w: malformed replication message", tree.ErrCorrupt)

// decodeMessage decodes the body of a frame. The entries refer to its memory.
func decodeMessage(body []byte) (message, error) {
	if len(body) < messageHeaderBytes || body[0] > 1 {
		return message{}, errMalformed
	}
	m := message{
		wantsAck: body[0] == 1, term: order.Uint64(body[1:]),
		previous: position{order.Uint64(body[9:]), order.Uint64(body[17:])}, commit: order.Uint64(body[25:]),
	}
	for rest := body[messageHeaderBytes:]; len(rest) > 0; {
		if len(rest) < entryHeaderBytes || len(m.entries) == messageEntries {
			return message{}, errMalformed
		}
		entry := &raft.Log{Index: m.last().index + 1, Type: raft.LogType(rest[0]), Term: order.Uint64(rest[1:])}
		if appended := int64(order.Uint64(rest[9:])); appended != 0 {
			entry.AppendedAt = time.Unix(0, appended)
		}
		size := order.Uint32(rest[17:])
		if rest = rest[entryHeaderBytes:]; uint64(size) > uint64(len(rest)) {
			return message{}, errMalformed
		}
		if size > 0 {
			entry.Data, rest = rest[:size:size], rest[size:]
		}
		m.entries = append(m.entries, entry)
	}
	return m, nil
}

// frame encodes a into buf.
func (a ack) frame(buf []byte) []byte {
	buf = append(beginFrame(buf), boolByte(a.success))
	return endFrame(order.AppendUint64(order.AppendUint64(order.AppendUint64(buf, a.term), a.index), a.bytes))
}

func readAck(r io.Reader) (ack, error) {
	body, err := readFrame(r, ackBytes)
	if err != nil {
		return ack{}, err
	}
	if len(body) != ackBytes || body[0] > 1 {
		return ack{}, errMalformed
	}
	return ack{success: body[0] == 1, term: order.Uint64(body[1:]), index: order.Uint64(body[9:]), bytes: order.Uint64(body[17:])}, nil
}

// FirstEntries returns the longest prefix of entries that fits in one message, but at least one entry.
func FirstEntries(entries []*raft.Log) []*raft.Log {
	bytes := 0
	for i, entry := range entries {
		if bytes += len(entry.Data); i == messageEntries || bytes > MessageBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
