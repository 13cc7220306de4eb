package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// protocolVersion is the version of the handshake and of everything after it. The handshake header
// has the same layout in all versions, so that nodes can detect a mismatch.
const protocolVersion = 1

// magic starts every handshake message.
const magic = "gstP"

// Layout of a handshake message; docs/internals/formats.md has the tables.
const (
	handshakeHeaderBytes   = 8
	handshakeChecksumBytes = 4

	// maxHandshakeBytes limits the size after the header. It is five times what version 1 needs, so
	// that a longer message from a later version still gets a response.
	maxHandshakeBytes = 4 << 10
)

// streamType identifies what a connection is used for.
type streamType byte

const (
	streamRaft     streamType = 1
	streamRequests streamType = 2
	streamGuest    streamType = 3
	// The two connections of a mirror; see mirror.go.
	streamMirrorFeed     streamType = 4
	streamMirrorRequests streamType = 5
	streamReplication    streamType = 6
)

// String returns the word used in logs.
func (s streamType) String() string {
	switch s {
	case streamRaft:
		return "raft"
	case streamReplication:
		return "replication"
	case streamGuest:
		return "guest"
	case streamMirrorFeed, streamMirrorRequests:
		return "mirror"
	}
	return "requests"
}

func (s streamType) reachesRaft() bool { return s == streamRaft || s == streamReplication }

func (s streamType) isMirror() bool { return s == streamMirrorFeed || s == streamMirrorRequests }

// handshakeRequest is the first message on a connection, sent by the dialing node.
type handshakeRequest struct {
	stream streamType
	// maxBody is the largest response body that the dialing node accepts, in bytes.
	maxBody int
	// The dialing node's cluster ID and node ID, and the ID of the node that it expects to reach.
	// A mirror knows neither ID, and sends the cluster's name and the hash of its token instead.
	cluster, from, to string
	// identity is the dialing node's. It is encoded only if it is not empty; see handshake.go.
	identity string
}

func (p handshakeRequest) encode() []byte {
	payload := binary.BigEndian.AppendUint32(nil, uint32(p.maxBody))
	payload = appendName(payload, p.cluster)
	payload = appendName(payload, p.from)
	payload = appendName(payload, p.to)
	if p.identity != "" {
		payload = appendName(payload, p.identity)
	}
	return encodeHandshake(byte(p.stream), payload)
}

// readHandshakeRequest reads a handshake request. The error wraps ErrVersion if the peer uses another
// protocol version, and ErrMalformed if the data is corrupt or belongs to another protocol.
func readHandshakeRequest(r io.Reader) (handshakeRequest, error) {
	stream, payload, err := readHandshake(r)
	if err != nil {
		return handshakeRequest{}, err
	}
	d := decoder{rest: payload}
	p := handshakeRequest{
		stream:  streamType(stream),
		maxBody: d.size(),
		cluster: d.name(),
		from:    d.name(),
		to:      d.name(),
	}
	if len(d.rest) > 1 {
		p.identity = d.name()
		d.bad = d.bad || p.identity == ""
	}
	if p.stream < streamRaft || p.stream > streamReplication {
		return handshakeRequest{}, fmt.Errorf("%w: unknown stream type %d", ErrVersion, stream)
	}
	return p, d.finish("handshake request")
}

// serverLimits are the accepting node's limits, which the dialing node must respect.
type serverLimits struct {
	maxBody, maxRequests, maxRequestBytes int
}

// handshakeResponse is the accepting node's reply to a handshakeRequest.
type handshakeResponse struct {
	// code reports success or the reason for the rejection.
	code rejectionCode
	serverLimits
	// detail is a human-readable explanation of a rejection, truncated to MaxNameBytes. In an
	// acceptance it reports the node's identity.
	detail string
}

func (a handshakeResponse) encode() []byte {
	payload := binary.BigEndian.AppendUint32(nil, uint32(a.maxBody))
	payload = binary.BigEndian.AppendUint32(payload, uint32(a.maxRequests))
	payload = binary.BigEndian.AppendUint32(payload, uint32(a.maxRequestBytes))
	payload = appendName(payload, a.detail[:min(len(a.detail), MaxNameBytes)])
	return encodeHandshake(byte(a.code), payload)
}

// readHandshakeResponse reads a handshake response. It returns the same errors as readHandshakeRequest.
func readHandshakeResponse(r io.Reader) (handshakeResponse, error) {
	code, payload, err := readHandshake(r)
	if err != nil {
		return handshakeResponse{}, err
	}
	d := decoder{rest: payload}
	a := handshakeResponse{
		code:    rejectionCode(code),
		maxBody: d.size(), maxRequests: d.size(), maxRequestBytes: d.size(),
		detail: d.name(),
	}
	return a, d.finish("handshake response")
}

// encodeHandshake returns a handshake message: header, payload and checksum.
func encodeHandshake(tag byte, payload []byte) []byte {
	b := append([]byte(magic), protocolVersion, tag)
	b = binary.BigEndian.AppendUint16(b, uint16(len(payload)+handshakeChecksumBytes))
	b = append(b, payload...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readHandshake reads exactly one handshake message. It reads a message of another
// version to its end too, because closing a connection with unread data would reset
// it and lose the response.
func readHandshake(r io.Reader) (tag byte, payload []byte, err error) {
	b := make([]byte, handshakeHeaderBytes)
	if _, err := io.ReadFull(r, b); err != nil {
		return 0, nil, err
	}
	version, tag, length := b[4], b[5], int(binary.BigEndian.Uint16(b[6:]))
	switch {
	case string(b[:len(magic)]) != magic:
		return 0, nil, fmt.Errorf("%w: not the gstate cluster protocol (wrong magic bytes); check the port and that both nodes use the same TLS setting", ErrMalformed)
	case length < handshakeChecksumBytes || length > maxHandshakeBytes:
		return 0, nil, fmt.Errorf("%w: handshake message has an invalid length of %d bytes", ErrMalformed, length)
	}
	b = append(b, make([]byte, length)...)
	if _, err := io.ReadFull(r, b[handshakeHeaderBytes:]); err != nil {
		return 0, nil, unexpectedEOF(err, handshakeHeaderBytes)
	}
	covered, sum := b[:len(b)-handshakeChecksumBytes], b[len(b)-handshakeChecksumBytes:]
	switch {
	case version != protocolVersion:
		return 0, nil, fmt.Errorf("%w: the peer uses version %d, this node uses version %d", ErrVersion, version, protocolVersion)
	case binary.BigEndian.Uint32(sum) != crc32.Checksum(covered, castagnoli):
		return 0, nil, fmt.Errorf("%w: checksum mismatch in the handshake", ErrMalformed)
	}
	return tag, covered[handshakeHeaderBytes:], nil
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

// rejectionCode is the status of a handshake response. The numbers are part of the protocol.
type rejectionCode byte

const (
	accepted          rejectionCode = 0
	rejectedVersion   rejectionCode = 1
	rejectedCluster   rejectionCode = 2
	rejectedNode      rejectionCode = 3
	rejectedPeer      rejectionCode = 4
	rejectedBusy      rejectionCode = 5
	lastRejectionCode               = rejectedBusy
)

// rejectionErrors maps each code to its sentinel error.
var rejectionErrors = [lastRejectionCode + 1]error{
	rejectedVersion: ErrVersion,
	rejectedCluster: ErrWrongCluster,
	rejectedNode:    ErrWrongNode,
	rejectedPeer:    ErrUnknownPeer,
	rejectedBusy:    ErrBusy,
}

// rejection is the error with which the accepting node rejects a handshake.
type rejection struct {
	code   rejectionCode
	detail string
}

func reject(code rejectionCode, format string, args ...any) *rejection {
	return &rejection{code: code, detail: fmt.Sprintf(format, args...)}
}

func (r *rejection) Error() string { return fmt.Sprintf("%v: %s", r.Unwrap(), r.detail) }

// Unwrap returns the code's sentinel error. An unknown code must come from a later version.
func (r *rejection) Unwrap() error {
	if r.code == accepted || r.code > lastRejectionCode {
		return ErrVersion
	}
	return rejectionErrors[r.code]
}

// rejectionOf returns the rejection to send for a handshake error, or nil if the connection should be
// closed without a response.
func rejectionOf(err error) *rejection {
	if r, ok := errors.AsType[*rejection](err); ok {
		return r
	}
	if errors.Is(err, ErrVersion) {
		return reject(rejectedVersion, "the listening node uses version %d", protocolVersion)
	}
	return nil
}
