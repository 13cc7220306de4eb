// Package mirror replicates the state to nodes outside the Raft configuration.
//
// A member streams its committed entries to each of its mirrors, after a snapshot if the mirror
// needs one (Feed, Server). It also relays their writes and reads to the leader. A mirror applies the
// entries to its own state machine, and moves to another member when its own fails (Follower).
// The cluster stores nothing about a mirror, so one that disappears needs no cleanup.
package mirror

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// messageType is the first byte of a message on a feed. The length of the payload and its CRC-32C
// follow, each as 4 bytes big-endian, and then the payload. A receiver skips unknown types.
//
// The member begins with its status. The mirror may then subscribe, and gets a verdict.
type messageType byte

const (
	msgStatus    messageType = 1 // Status, as JSON; repeated when it changes
	msgSubscribe messageType = 2 // subscription, as JSON
	msgVerdict   messageType = 3 // empty to accept, or why the mirror has another history
	msgEntry     messageType = 4 // previous index, index, term and Raft's type, then the data
	msgSnapshot  messageType = 5 // empty to begin a snapshot, then its parts, and empty to end it
	msgHeartbeat messageType = 6 // the member's time in microseconds, and its last committed index
	msgAck       messageType = 7 // the time of a heartbeat, and the mirror's index and revision
	msgLoad      messageType = 8 // Status.LoadPoll, then the mirror's load.Report
)

const (
	headerBytes = 1 + 4 + 4
	// maxFeedBytes limits a payload from a member, and maxReplyBytes one from a mirror, beside its load.
	maxFeedBytes  = 64 << 20
	maxReplyBytes = 4 << 10
	// writeTimeout ends a feed whose peer has stopped reading. It applies to each writeChunkBytes, so
	// that a large message can cross a slow link.
	writeTimeout    = 10 * time.Second
	writeChunkBytes = 32 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Status is what a member tells its mirrors about itself and the cluster.
type Status struct {
	ID        string `json:"id"`
	ClusterID string `json:"cluster_id"`
	// Identity is that of the member's cluster (package bootid), if it has one.
	Identity string `json:"identity,omitempty"`
	// NotReady is the reason that the member should get no traffic, or empty.
	NotReady string `json:"not_ready,omitempty"`
	// Lagging reports that the member is only too slow. It still relays requests.
	Lagging        bool             `json:"lagging,omitempty"`
	Leader         string           `json:"leader,omitempty"`
	Term           uint64           `json:"term"`
	Members        []Member         `json:"members"`
	InitialMembers []string         `json:"initial_members"`
	Budgets        map[string]int64 `json:"budgets,omitempty"`
	// History describes the members' stored history. Members of release c75bdd97 omit it.
	History *history.Reach `json:"history,omitempty"`
	// State is set only in the first status of a feed. Members of release c75bdd97 omit it.
	State stateSize `json:"state,omitzero"`
	// LoadPoll rises when the member asks its mirrors for their load.
	LoadPoll uint64 `json:"load_poll,omitempty"`
	// Heartbeat is the interval between heartbeats.
	Heartbeat time.Duration `json:"heartbeat_ns"`
}

var errNotReady = errors.New("is not ready")

// problem returns the reason that the member should not be followed, or nil.
func (s Status) problem() error {
	if s.NotReady == "" {
		return nil
	}
	return fmt.Errorf("member %s %w: %s", s.ID, errNotReady, s.NotReady)
}

// sender returns the member that has sent s.
func (s Status) sender() Member {
	for _, member := range s.Members {
		if member.ID == s.ID {
			return member
		}
	}
	return Member{ID: s.ID}
}

// Member is a member in a Status.
type Member struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	// Zone is omitted for all members by a sender of release 86f8da97.
	Zone string `json:"zone,omitempty"`
}

// subscription describes a mirror and the state that it has. Index is 0 for a new mirror.
type subscription struct {
	// Reload asks for a snapshot instead of the entries after Index.
	Reload     bool           `json:"reload,omitempty"`
	ClusterID  string         `json:"cluster_id"`
	Index      uint64         `json:"index"`
	Term       uint64         `json:"term"`
	Revision   uint64         `json:"revision"`
	KnownLevel protocol.Level `json:"known_level"`
	Version    string         `json:"version"`
	Zone       string         `json:"zone,omitempty"`
	// Time is fsm.State.Time, and Checksum is the checksumOf the entry at Index. Each is 0 if unknown, as
	// with a mirror of release ee5953f2.
	Time     int64  `json:"time,omitempty"`
	Checksum uint32 `json:"checksum,omitempty"`
}

// checksumOf distinguishes entries with the same index and term, which a cluster writes after a rollback.
func checksumOf(entry *raft.Log) uint32 { return crc32.Checksum(entry.Data, castagnoli) }

// encode returns a message whose payload is the concatenation of parts.
func encode(typ messageType, parts ...[]byte) []byte {
	size, checksum := 0, uint32(0)
	for _, part := range parts {
		size, checksum = size+len(part), crc32.Update(checksum, castagnoli, part)
	}
	message := append(make([]byte, 0, headerBytes+size), byte(typ))
	message = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(message, uint32(size)), checksum)
	for _, part := range parts {
		message = append(message, part...)
	}
	return message
}

func encodeJSON[T Status | subscription](typ messageType, content T) []byte {
	payload, _ := json.Marshal(content) // these types always marshal
	return encode(typ, payload)
}

// isApplied reports whether Raft passes an entry to the state machine. Only those are streamed.
func isApplied(entry *raft.Log) bool {
	return entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration
}

// encodeEntry returns the message for an entry. previous is the index of the applied entry before it.
func encodeEntry(previous uint64, entry *raft.Log) []byte {
	return encode(msgEntry, peer.EncodeNumbers(previous, entry.Index, entry.Term, uint64(entry.Type)), entry.Data)
}

func decodeEntry(payload []byte) (previous uint64, entry *raft.Log, err error) {
	var typ uint64
	entry = new(raft.Log)
	entry.Data, err = peer.ConsumeNumbers(payload, &previous, &entry.Index, &entry.Term, &typ)
	entry.Type = raft.LogType(typ)
	return previous, entry, err
}

// wire is one end of a feed. One goroutine may send while another receives.
type wire struct {
	conn net.Conn
	in   *bufio.Reader
	out  *bufio.Writer
	// limit is the largest payload to accept. silence is the timeout of a read, or 0 for none.
	limit   uint32
	silence time.Duration
	// writeTimeout belongs to the goroutine that sends.
	writeTimeout time.Duration
}

func newWire(conn net.Conn, limit uint32, readBytes, writeBytes int) *wire {
	w := &wire{conn: conn, limit: limit, writeTimeout: writeTimeout}
	w.in, w.out = bufio.NewReaderSize(timedConn{w}, readBytes), bufio.NewWriterSize(timedConn{w}, writeBytes)
	return w
}

// timedConn applies the timeouts of a wire to each read and write.
type timedConn struct{ *wire }

func (c timedConn) Read(p []byte) (int, error) {
	var deadline time.Time
	if c.silence > 0 {
		deadline = time.Now().Add(c.silence)
	}
	_ = c.conn.SetReadDeadline(deadline) // on failure the read fails too
	return c.conn.Read(p)
}

func (c timedConn) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, writeChunkBytes) {
		_ = c.conn.SetWriteDeadline(time.Now().Add(c.writeTimeout))
		n, err := c.conn.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// send writes encoded messages and flushes them.
func (w *wire) send(messages ...[]byte) error {
	for _, message := range messages {
		_, _ = w.out.Write(message) // Flush returns the first error
	}
	return w.out.Flush()
}

// receive reads and verifies the next message.
func (w *wire) receive() (messageType, []byte, error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(w.in, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > w.limit {
		return 0, nil, fmt.Errorf("%w: a message of %d bytes on a mirror's feed, the limit is %d", tree.ErrCorrupt, size, w.limit)
	}
	payload := make([]byte, size)
	if _, err := io.ReadFull(w.in, payload); err != nil {
		return 0, nil, err
	}
	if crc32.Checksum(payload, castagnoli) != binary.BigEndian.Uint32(header[5:]) {
		return 0, nil, fmt.Errorf("%w: checksum mismatch on a mirror's feed", tree.ErrCorrupt)
	}
	return messageType(header[0]), payload, nil
}

// expect reads the next message, which must have the given type.
func (w *wire) expect(want messageType) ([]byte, error) {
	typ, payload, err := w.receive()
	if err == nil && typ != want {
		err = fmt.Errorf("%w: a message of type %d on a mirror's feed, expected %d", tree.ErrCorrupt, typ, want)
	}
	return payload, err
}

// expectJSON is like expect for a payload of JSON.
func expectJSON[T Status | subscription](w *wire, want messageType) (content T, err error) {
	payload, err := w.expect(want)
	if err == nil {
		err = json.Unmarshal(payload, &content)
	}
	return content, err
}
