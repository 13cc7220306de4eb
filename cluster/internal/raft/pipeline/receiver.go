package pipeline

import (
	"bufio"
	"io"

	"github.com/hashicorp/raft"
)

// receiveBufferBytes also limits how much is merged into one request, and so into one fsync.
const receiveBufferBytes = 256 << 10

// Deliver passes a request to Raft and waits for the response.
type Deliver func(*raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error)

// receiver is the follower's side of a pipeline.
type receiver struct {
	in      *bufio.Reader
	leader  []byte
	deliver Deliver
	// committed is the highest commit index that Raft has accepted from this pipeline.
	committed uint64
}

// Serve delivers the messages that leader sends on conn, and acknowledges them. Messages that arrive
// while Raft stores earlier ones become one request. Serve returns nil after Raft has rejected a
// request, and otherwise the error of the connection or of deliver.
func Serve(conn io.ReadWriter, leader string, deliver Deliver) error {
	r := receiver{in: bufio.NewReaderSize(conn, receiveBufferBytes), leader: []byte(leader), deliver: deliver}
	var buf []byte
	for {
		m, bytes, err := r.readMerged()
		if err != nil {
			return err
		}
		response, err := r.append(m)
		if err != nil {
			return err
		}
		if m.wantsAck || !response.Success {
			buf = ack{success: response.Success, term: response.Term, index: m.last().index, bytes: bytes}.frame(buf)
			_, err = conn.Write(buf)
		}
		if err != nil || !response.Success {
			return err
		}
	}
}

// readMerged waits for one message, and merges it with those that have already arrived in full.
// bytes is the size of the frames that want an acknowledgement.
func (r *receiver) readMerged() (merged message, bytes uint64, err error) {
	for first := true; first || r.frameBuffered(); first = false {
		body, err := readFrame(r.in, maxBodyBytes)
		if err != nil {
			return merged, 0, err
		}
		m, err := decodeMessage(body)
		switch {
		case err != nil:
			return merged, 0, err
		case first:
			merged = m
		case m.term != merged.term || m.previous != merged.last():
			return merged, 0, errMalformed
		default:
			merged.entries = append(merged.entries, m.entries...)
			merged.commit, merged.wantsAck = max(merged.commit, m.commit), merged.wantsAck || m.wantsAck
		}
		if m.wantsAck {
			bytes += frameHeaderBytes + uint64(len(body))
		}
	}
	return merged, bytes, nil
}

// frameBuffered reports whether a frame can be read without blocking.
func (r *receiver) frameBuffered() bool {
	if r.in.Buffered() < frameHeaderBytes {
		return false
	}
	header, _ := r.in.Peek(frameHeaderBytes)
	return uint64(order.Uint32(header)) <= uint64(r.in.Buffered()-frameHeaderBytes)
}

// append delivers a message. Raft acts on a commit index only after it has stored the request's
// entries. So a commit of earlier entries is delivered first, and they are applied during the fsync.
func (r *receiver) append(m message) (*raft.AppendEntriesResponse, error) {
	if commit := min(m.commit, m.previous.index); commit > r.committed && len(m.entries) > 0 {
		if response, err := r.append(message{term: m.term, previous: m.previous, commit: commit}); err != nil || !response.Success {
			return response, err
		}
	}
	r.committed = max(r.committed, min(m.commit, m.last().index))
	return r.deliver(&raft.AppendEntriesRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: r.leader, Addr: r.leader,
		Term: m.term, PrevLogEntry: m.previous.index, PrevLogTerm: m.previous.term,
		Entries: m.entries, LeaderCommitIndex: m.commit,
	})
}
