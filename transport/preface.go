package transport

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
)

// protocolVersion is the version of the handshake and of everything after it. The handshake header
// has the same layout in all versions, so that nodes can detect a mismatch.
const protocolVersion = 1

// magic starts every handshake message.
const magic = "gstP"

// Layout of a handshake message; docs/formats.md has the tables.
const (
	greetingHeadBytes = 8
	greetingSumBytes  = 4

	// maxGreetingBytes limits the size after the header. It is five times what version 1 needs, so
	// that a longer message from a later version still gets a response.
	maxGreetingBytes = 4 << 10
)

// streamType identifies what a connection is used for.
type streamType byte

const (
	streamRaft     streamType = 1
	streamRequests streamType = 2
	streamGuest    streamType = 3
)

// String returns the word used in logs.
func (s streamType) String() string {
	switch s {
	case streamRaft:
		return "raft"
	case streamGuest:
		return "guest"
	}
	return "requests"
}

// preface is the handshake request, sent by the dialing node.
type preface struct {
	stream streamType

	// maxBody is the largest response body that the dialing node accepts, in bytes.
	maxBody int

	// The dialing node's cluster ID and node ID, and the ID of the node that it expects to reach.
	cluster, from, to string
}

func (p preface) encode() []byte {
	payload := binary.BigEndian.AppendUint32(nil, uint32(p.maxBody))
	payload = appendName(payload, p.cluster)
	payload = appendName(payload, p.from)
	payload = appendName(payload, p.to)
	return encodeGreeting(byte(p.stream), payload)
}

// readPreface reads a handshake request. The error wraps ErrVersion if the peer uses another
// protocol version, and ErrMalformed if the data is corrupt or belongs to another protocol.
func readPreface(r io.Reader) (preface, error) {
	stream, payload, err := readGreeting(r)
	if err != nil {
		return preface{}, err
	}
	d := decoder{rest: payload}
	p := preface{
		stream:  streamType(stream),
		maxBody: d.size(),
		cluster: d.name(),
		from:    d.name(),
		to:      d.name(),
	}
	if p.stream < streamRaft || p.stream > streamGuest {
		return preface{}, fmt.Errorf("%w: unknown stream type %d", ErrVersion, stream)
	}
	return p, d.finish("handshake request")
}

// terms are the accepting node's limits, which the dialing node must respect.
type terms struct {
	maxBody, maxRequests, maxRequestBytes int
}

// answer is the handshake response, sent by the accepting node.
type answer struct {
	// code reports success or the reason for the rejection.
	code refusalCode
	terms

	// detail is a human-readable explanation of a rejection, truncated to MaxNameBytes.
	detail string
}

func (a answer) encode() []byte {
	payload := binary.BigEndian.AppendUint32(nil, uint32(a.maxBody))
	payload = binary.BigEndian.AppendUint32(payload, uint32(a.maxRequests))
	payload = binary.BigEndian.AppendUint32(payload, uint32(a.maxRequestBytes))
	payload = appendName(payload, a.detail[:min(len(a.detail), MaxNameBytes)])
	return encodeGreeting(byte(a.code), payload)
}

// readAnswer reads a handshake response. It returns the same errors as readPreface.
func readAnswer(r io.Reader) (answer, error) {
	code, payload, err := readGreeting(r)
	if err != nil {
		return answer{}, err
	}
	d := decoder{rest: payload}
	a := answer{
		code:   refusalCode(code),
		terms:  terms{maxBody: d.size(), maxRequests: d.size(), maxRequestBytes: d.size()},
		detail: d.name(),
	}
	return a, d.finish("handshake response")
}

// encodeGreeting returns a handshake message: header, payload and checksum.
func encodeGreeting(tag byte, payload []byte) []byte {
	b := append([]byte(magic), protocolVersion, tag)
	b = binary.BigEndian.AppendUint16(b, uint16(len(payload)+greetingSumBytes))
	b = append(b, payload...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readGreeting reads exactly one handshake message. It reads a message of another
// version to its end too, because closing a connection with unread data would reset
// it and lose the response.
func readGreeting(r io.Reader) (tag byte, payload []byte, err error) {
	b := make([]byte, greetingHeadBytes)
	if _, err := io.ReadFull(r, b); err != nil {
		return 0, nil, err
	}
	version, tag, length := b[4], b[5], int(binary.BigEndian.Uint16(b[6:]))
	switch {
	case string(b[:len(magic)]) != magic:
		return 0, nil, fmt.Errorf("%w: not the gstate cluster protocol (wrong magic bytes); check the port and that both nodes use the same TLS setting", ErrMalformed)
	case length < greetingSumBytes || length > maxGreetingBytes:
		return 0, nil, fmt.Errorf("%w: handshake message has an invalid length of %d bytes", ErrMalformed, length)
	}
	b = append(b, make([]byte, length)...)
	if _, err := io.ReadFull(r, b[greetingHeadBytes:]); err != nil {
		return 0, nil, cutOff(err, greetingHeadBytes)
	}
	covered, sum := b[:len(b)-greetingSumBytes], b[len(b)-greetingSumBytes:]
	switch {
	case version != protocolVersion:
		return 0, nil, fmt.Errorf("%w: the peer uses version %d, this node uses version %d", ErrVersion, version, protocolVersion)
	case binary.BigEndian.Uint32(sum) != crc32.Checksum(covered, castagnoli):
		return 0, nil, fmt.Errorf("%w: checksum mismatch in the handshake", ErrMalformed)
	}
	return tag, covered[greetingHeadBytes:], nil
}

// appendName appends a length-prefixed string of at most MaxNameBytes.
func appendName(b []byte, name string) []byte {
	return append(append(b, byte(len(name))), name...)
}

// decoder reads fields from the front of a payload. After a missing or out-of-range field, all
// reads return zero values and finish returns an error.
type decoder struct {
	rest []byte
	bad  bool
}

// take returns the next n bytes, or n zero bytes after an error.
func (d *decoder) take(n int) []byte {
	if d.bad || len(d.rest) < n {
		d.bad = true
		return make([]byte, n)
	}
	field := d.rest[:n]
	d.rest = d.rest[n:]
	return field
}

func (d *decoder) size() int {
	n := binary.BigEndian.Uint32(d.take(4))
	if n > maxWireBytes {
		d.bad = true
		return 0
	}
	return int(n)
}

func (d *decoder) name() string {
	return string(d.take(int(d.take(1)[0])))
}

func (d *decoder) finish(what string) error {
	if d.bad || len(d.rest) > 0 {
		return fmt.Errorf("%w: invalid fields in the %s", ErrMalformed, what)
	}
	return nil
}
