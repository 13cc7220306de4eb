package mirror

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// A mirror gets a snapshot of the applied state, not the one on disk, which may be an hour old. The
// state is immutable, so freezing it costs no memory. A small one is encoded once for all mirrors
// that start together. A large one is encoded for each while it is sent, and so is never in memory twice.
const (
	// snapshotTransfers limits the concurrent transfers of one member. Other mirrors wait.
	snapshotTransfers = 4
	// snapshotReuse is how long a snapshot is given to further mirrors.
	snapshotReuse = 2 * time.Second
	// partBytes limits one message of a snapshot.
	partBytes = 256 << 10
)

// snapshots limits and shares the transfers of snapshots.
type snapshots struct {
	slots chan struct{}
	// sent counts the transfers, and encoded the encodings.
	sent, encoded atomic.Uint64
	// exempt reports that a transfer is running which the account cannot shed.
	exempt atomic.Bool

	mu     sync.Mutex
	newest *snapshot
}

// snapshot is a frozen state. Its fields are immutable.
type snapshot struct {
	frozen raft.FSMSnapshot
	tree   *tree.Tree
	index  uint64
	// bytes is the size of the messages.
	bytes int
	taken time.Time
	// messages returns the encoded snapshot. It is nil if the snapshot is too large for that.
	messages func() ([][]byte, error)
}

// SnapshotsSent returns how many snapshots the server has sent, and how many it has encoded for that.
func (s *Server) SnapshotsSent() (sent, encoded uint64) {
	return s.snapshots.sent.Load(), s.snapshots.encoded.Load()
}

// snapshotAfter returns a recent snapshot, and a new one if that does not go beyond index.
func (s *Server) snapshotAfter(index uint64) (*snapshot, error) {
	s.snapshots.mu.Lock()
	defer s.snapshots.mu.Unlock()
	if old := s.snapshots.newest; old != nil && old.index > index && time.Since(old.taken) < snapshotReuse {
		return old, nil
	}
	frozen, state, err := s.Freeze()
	if err != nil {
		return nil, err
	}
	next := &snapshot{frozen: frozen, tree: state.Tree, index: state.Index, taken: time.Now()}
	if bytes := state.Tree.Root().Bytes() + state.Lives.Root().Bytes() + itemBytes*(state.Tree.Len()+state.Lives.Len()); bytes <= s.SharedBytes {
		next.bytes = bytes
		next.messages = sync.OnceValues(func() (messages [][]byte, err error) {
			err = s.encodeSnapshot(frozen, func(message []byte) error {
				messages = append(messages, message)
				return nil
			})
			return messages, err
		})
	}
	s.snapshots.newest = next
	return next, nil
}

// itemBytes is the usual encoded size of an item, beyond its key and content.
const itemBytes = 8

// releaseSnapshot drops the newest snapshot once it is too old to be reused. It does not wait for a
// new one, which may take as long as applying a restore, because heartbeats must go on.
func (s *Server) releaseSnapshot() {
	if !s.snapshots.mu.TryLock() {
		return
	}
	defer s.snapshots.mu.Unlock()
	if old := s.snapshots.newest; old != nil && time.Since(old.taken) >= snapshotReuse {
		s.snapshots.newest = nil
	}
}

// sendSnapshot sends a snapshot that goes beyond index, and returns the index that the mirror then has.
func (s *Server) sendSnapshot(ctx context.Context, w *wire, mirror *subscriber, index uint64) (uint64, error) {
	snap, err := s.snapshotAfter(index)
	if err != nil {
		return 0, err
	}
	if snap.index <= index { // the state machine has yet to apply what the mirror has
		ctxutil.Sleep(ctx, minHeartbeat)
		return index, nil
	}
	// A transfer that waited for memory would hold up the mirror's heartbeats.
	job := s.Account.Begin()
	defer job.End()
	job.Record(account.Snapshots, int64(max(snap.bytes, 2*partBytes)))
	job.Keep(snap.tree)
	ctx, shed := context.WithCancelCause(ctx)
	defer shed(nil)
	defer context.AfterFunc(ctx, func() { _ = w.conn.Close() })()
	// A transfer that is shed starts over, so under lasting pressure no mirror would ever catch up.
	// One is therefore exempt, at the cost of one old tree.
	if s.snapshots.exempt.CompareAndSwap(false, true) {
		defer s.snapshots.exempt.Store(false)
	} else {
		job.OnShed(shed)
	}
	s.snapshots.sent.Add(1)
	mirror.position.Store(snap.index)
	w.writeTimeout = writeTimeout // other mirrors may be waiting for this transfer's slot
	defer func() { w.writeTimeout = ackTimeout }()
	if err = w.send(encode(msgSnapshot)); err != nil {
		return 0, err
	}
	step := s.Steps.Begin("sending a snapshot to a mirror", progress.Bytes, 0)
	defer step.End()
	send := func(message []byte) error {
		defer step.Add(int64(len(message)))
		return w.send(message)
	}
	if snap.messages == nil {
		return snap.index, s.encodeSnapshot(snap.frozen, send)
	}
	messages, err := snap.messages()
	for i := 0; err == nil && i < len(messages); i++ {
		err = send(messages[i])
	}
	return snap.index, err
}

// encodeSnapshot calls emit with the messages for the parts of a snapshot, and the one that ends it.
func (s *Server) encodeSnapshot(frozen raft.FSMSnapshot, emit func(message []byte) error) error {
	s.snapshots.encoded.Add(1)
	return frozen.Persist(snapshotSink{emit})
}

// snapshotSink implements raft.SnapshotSink.
type snapshotSink struct{ emit func(message []byte) error }

func (s snapshotSink) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, partBytes) {
		if err := s.emit(encode(msgSnapshot, part)); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (s snapshotSink) Close() error  { return s.emit(encode(msgSnapshot)) }
func (s snapshotSink) Cancel() error { return nil }
func (s snapshotSink) ID() string    { return "" }

// snapshotReader reads the parts of a snapshot from a feed.
type snapshotReader struct {
	wire  *wire
	part  []byte
	ended bool
}

func (r *snapshotReader) Read(p []byte) (n int, err error) {
	if len(r.part) == 0 && !r.ended {
		if r.part, err = r.wire.expect(msgSnapshot); err != nil {
			return 0, fmt.Errorf("receiving a snapshot: %v", err) // an EOF here is not the end of the snapshot
		}
		r.ended, r.wire.silence = len(r.part) == 0, partSilence
	}
	if r.ended {
		return 0, io.EOF
	}
	n = copy(p, r.part)
	r.part = r.part[n:]
	return n, nil
}
