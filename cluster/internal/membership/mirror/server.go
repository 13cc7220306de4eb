package mirror

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/ctxutil"
)

// ServerOptions configures a Server.
type ServerOptions struct {
	component.Env
	Feed *Feed
	Logs raft.LogStore
	// Freeze returns a snapshot of the applied state, and that state.
	Freeze  func() (raft.FSMSnapshot, fsm.State, error)
	Account *account.Account
	// SharedBytes is the size up to which a snapshot is encoded once for all mirrors that need it.
	SharedBytes int
	// Status returns this member's status. The server fills in the heartbeat interval.
	Status    func() Status
	Heartbeat time.Duration
	Router    *outbox.Forwarder
	Reads     *readindex.Reader
	// Caller sends the relayed RPCs other than writes and reads.
	Caller peer.Caller
	// Reissued reports whether a revision that this member has reached was created after the given fsm.State.Time.
	Reissued func(ctx context.Context, revision uint64, seen int64) (bool, error)
	// ServeWorkers serves peer.KindWorkers from this member's copy, so that the polls of mirrors do not reach the leader.
	ServeWorkers func(ctx context.Context, from string, request []byte) ([]byte, error)
}

// Server is a member's side of its mirrors. It streams the feed, sends snapshots and relays requests.
type Server struct {
	ServerOptions
	began     time.Time
	snapshots snapshots
	registry  registry
	polls     loadPolls
	// relayed is the size of the writes that are being relayed.
	relayed atomic.Int64
}

// NewServer returns a server.
func NewServer(opt ServerOptions) *Server {
	opt.Heartbeat = max(opt.Heartbeat, minHeartbeat)
	s := &Server{ServerOptions: opt, began: time.Now()}
	s.snapshots.slots = make(chan struct{}, snapshotTransfers)
	s.polls.started = make(chan struct{}, 1)
	s.registry.mirrors = make(map[*subscriber]struct{})
	return s
}

const (
	// minHeartbeat keeps a member with very short Raft timeouts from flooding its mirrors.
	minHeartbeat = 100 * time.Millisecond
	// sendInterval, times the number of mirrors, is the least time between two sends to one mirror. A
	// busy member thus sends larger batches instead of spending all its CPU on system calls.
	sendInterval = 25 * time.Microsecond
	// subscribeTimeout limits the wait for a subscription, and for the read that may verify it.
	subscribeTimeout = 5 * time.Second
	// historyTimeout limits Reissued. A mirror may wait only a second for its verdict.
	historyTimeout = 500 * time.Millisecond
	// ackTimeout is how long a mirror may be silent beyond the heartbeat interval. It is long, because
	// the mirror may be applying a restore.
	ackTimeout = 30 * time.Second
)

func (s *Server) status() (Status, []byte) {
	status := s.Status()
	status.Heartbeat, status.LoadPoll = s.Heartbeat, s.polls.number.Load()
	return status, encodeJSON(msgStatus, status)
}

// Run sends heartbeats, at once if the leader or the members change or this member recovers, until ctx is done.
func (s *Server) Run(ctx context.Context) {
	ticker := time.NewTicker(s.Heartbeat)
	defer ticker.Stop()
	for {
		_, _, elected := s.Leaders.Current()
		_, _, reconfigured := s.Members.Committed()
		recovered := s.Reads.Freshness.Recovered()
		if s.registry.count() > 0 {
			s.beat()
		}
		s.releaseSnapshot()
		select {
		case <-ticker.C:
		case <-elected:
		case <-reconfigured:
		case <-recovered:
		case <-s.polls.started:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) beat() {
	_, status := s.status()
	s.Feed.beat(status, func(committed uint64) []byte {
		return encode(msgHeartbeat, peer.EncodeNumbers(uint64(time.Since(s.began).Microseconds()), committed))
	})
}

// ServeFeed serves one mirror until its connection fails or ctx is done.
func (s *Server) ServeFeed(ctx context.Context, id string, conn net.Conn) {
	w := newWire(conn, maxReplyBytes, 256, 8<<10)
	w.silence = subscribeTimeout
	status, _ := s.status()
	greeting := status
	greeting.State = sizeOf(s.Applied.State())
	if w.send(encodeJSON(msgStatus, greeting)) != nil {
		return
	}
	sub, err := expectJSON[subscription](w, msgSubscribe)
	if err != nil {
		return // the mirror may have wanted only the status
	}
	if err := s.checkHistory(ctx, status, sub); err != nil {
		if errors.Is(err, errOtherHistory) {
			_ = w.send(encode(msgVerdict, []byte(err.Error())))
		}
		return
	}
	mirror := s.registry.add(Report{
		ID: id, Member: status.ID, Address: conn.RemoteAddr().String(), Version: sub.Version, KnownLevel: sub.KnownLevel, Revision: sub.Revision, Zone: sub.Zone,
	})
	defer s.registry.remove(mirror)
	s.Feed.addReaders(1)
	defer s.Feed.addReaders(-1)

	ctx, cancel := context.WithCancelCause(ctx)
	var acks sync.WaitGroup
	w.silence, w.limit = 0, maxReplyBytes+load.MaxReportBytes
	acks.Go(func() { cancel(s.readAcks(w, mirror)) })
	at := position{index: sub.Index, beats: s.Feed.last().beats}
	if sub.Reload && sub.Index < s.Applied.State().Index {
		at.index = 0
	}
	_, at.status = s.status() // it may have changed before Run knew of this mirror
	if err = w.send(encode(msgVerdict), at.status); err == nil {
		err = s.stream(ctx, w, mirror, at)
	}
	_ = conn.Close()
	acks.Wait()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.Log.Warn("transfer to mirror has stalled", "mirror", id, "error", err)
	}
	s.Log.Debug("mirror disconnected", "mirror", id, "error", err)
}

var errOtherHistory = errors.New("the mirror's state is not from this cluster's log")

// checkHistory returns errOtherHistory if the mirror's state cannot be a prefix of this cluster's log.
// That happens when a cluster is rolled back, recovered or bootstrapped again under a running mirror.
func (s *Server) checkHistory(ctx context.Context, status Status, sub subscription) error {
	if sub.Index == 0 {
		return nil
	}
	if sub.ClusterID != status.ClusterID {
		return fmt.Errorf("%w: its cluster is %s, not %s", errOtherHistory, sub.ClusterID, status.ClusterID)
	}
	state := s.Applied.State()
	if state.Index < sub.Index {
		ctx, cancel := context.WithTimeout(ctx, subscribeTimeout)
		defer cancel()
		var err error
		if state, err = s.Reads.Read(ctx); err != nil {
			return err
		}
	}
	if state.Index < sub.Index || state.Tree.Revision() < sub.Revision {
		return fmt.Errorf("%w: it has entry %d and revision %d, the cluster only %d and %d", errOtherHistory, sub.Index, sub.Revision, state.Index, state.Tree.Revision())
	}
	var entry raft.Log
	if n := s.Feed.since(s.Feed.last(), nil); n.installed < sub.Index && sub.Index <= n.committed && s.Logs.GetLog(sub.Index, &entry) == nil {
		switch {
		case entry.Term != sub.Term:
			return fmt.Errorf("%w: its entry %d is of term %d, not %d", errOtherHistory, sub.Index, sub.Term, entry.Term)
		case sub.Checksum == checksumOf(&entry):
			return nil
		case sub.Checksum != 0:
			return fmt.Errorf("%w: its entry %d has other contents", errOtherHistory, sub.Index)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	// A history that cannot be read is no reason to reject a mirror.
	if reissued, _ := s.Reissued(ctx, sub.Revision, sub.Time); reissued {
		return fmt.Errorf("%w: the cluster has issued its revision %d a second time", errOtherHistory, sub.Revision)
	}
	return nil
}

// readAcks records the mirror's progress until the connection fails.
func (s *Server) readAcks(w *wire, mirror *subscriber) error {
	for {
		typ, payload, err := w.receive()
		if err != nil {
			return err
		}
		if typ == msgLoad {
			s.polls.receive(mirror, payload)
		}
		var sent, index, revision uint64
		if typ == msgAck && peer.DecodeNumbers(payload, &sent, &index, &revision) == nil {
			committed := s.Feed.last().index
			s.registry.update(mirror, func(r *Report) {
				r.Revision, r.Behind = revision, committed-min(index, committed)
				r.Delay = max(time.Since(s.began)-time.Duration(sent)*time.Microsecond, 0)
			})
		}
	}
}

var errSilent = errors.New("the mirror does not acknowledge heartbeats")

// stream sends everything after a position.
func (s *Server) stream(ctx context.Context, w *wire, mirror *subscriber, at position) error {
	var n news
	// A heartbeat waits behind a large entry on a slow link. A send that blocked and then finished shows
	// as well as an acknowledgement that the mirror is reading. unblocked is when the last one did.
	var sent, unblocked time.Time
	w.writeTimeout = ackTimeout
	for ctx.Err() == nil {
		n = s.Feed.since(at, n.messages)
		if n.next.beats != at.beats && min(s.registry.silence(mirror), time.Since(unblocked)) > s.Heartbeat+ackTimeout {
			return errSilent
		}
		// A new mirror always loads a snapshot, which is cheaper than a long log.
		reload := at.index == 0 || n.behind && !s.readLog(&n)
		if at = n.next; len(n.messages) > 0 {
			mirror.position.Store(at.index)
			began := time.Now()
			if err := w.send(n.messages...); err != nil {
				return err
			}
			sent = time.Now()
			if sent.Sub(began) > s.Heartbeat {
				unblocked = sent
			}
		}
		var slots chan<- struct{}
		if reload {
			slots = s.snapshots.slots
		} else if at.index < n.committed {
			continue
		}
		select {
		case slots <- struct{}{}:
			index, err := s.sendSnapshot(ctx, w, mirror, at.index)
			if <-s.snapshots.slots; err != nil {
				return err
			}
			at.index = index
			s.registry.update(mirror, func(*Report) {})
		case <-n.changed:
			if early := time.Duration(n.readers)*sendInterval - time.Since(sent); early > 0 {
				ctxutil.Sleep(ctx, early)
			}
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// readLog adds entries from the Raft log to n. It returns false if the log no longer has them.
func (s *Server) readLog(n *news) bool {
	if n.next.index < n.installed {
		return false
	}
	var entry raft.Log
	for index, size := n.next.index+1, 0; index <= n.committed && size < sendBytes; index++ {
		if s.Logs.GetLog(index, &entry) != nil {
			return false
		}
		if isApplied(&entry) {
			n.messages = append(n.messages, encodeEntry(n.next.index, &entry))
			n.next.index, size = index, size+len(entry.Data)+headerBytes
		}
	}
	return true
}
