package mirror

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/shared/peer"
)

// A member cannot call a mirror. It asks for the mirrors' load by raising Status.LoadPoll, and each mirror
// replies on its feed. Mirrors thus send nothing while no operator is looking.

// loadPollInterval is the least time between two polls. Requests in between share the last one.
const loadPollInterval = 500 * time.Millisecond

// loadPolls is a member's state of those polls.
type loadPolls struct {
	number atomic.Uint64
	// started makes Server.Run send the status.
	started chan struct{}
	// mu guards last, and the fields of all polls.
	mu   sync.Mutex
	last *loadPoll
}

type loadPoll struct {
	began time.Time
	sum   load.Report
	// pending has the mirrors that have yet to reply. done is closed when it is empty.
	pending map[*subscriber]bool
	done    chan struct{}
}

// Load returns the sum of the load of this member's mirrors. It waits for them for half of an RPC's timeout.
func (s *Server) Load(ctx context.Context) load.Report {
	timeout := s.Peers.Timeout / 2
	poll := s.pollLoad(timeout)
	ctx, cancel := context.WithDeadline(ctx, poll.began.Add(timeout))
	defer cancel()
	select {
	case <-poll.done:
	case <-ctx.Done():
	}
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	return poll.sum
}

// pollLoad returns a running or recent poll, or starts one.
func (s *Server) pollLoad(timeout time.Duration) *loadPoll {
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	if last := s.polls.last; last != nil && time.Since(last.began) < max(timeout, loadPollInterval) {
		return last
	}
	poll := &loadPoll{began: time.Now(), pending: make(map[*subscriber]bool), done: make(chan struct{})}
	s.registry.mu.Lock()
	for mirror := range s.registry.mirrors {
		poll.sum.MissingMirrors++
		poll.pending[mirror] = true
	}
	s.registry.mu.Unlock()
	if len(poll.pending) == 0 {
		close(poll.done)
		return poll
	}
	s.polls.last = poll
	s.polls.number.Add(1)
	select {
	case s.polls.started <- struct{}{}:
	default:
	}
	return poll
}

// receive adds a mirror's reply to the last poll. It ignores a malformed or outdated reply.
func (p *loadPolls) receive(mirror *subscriber, payload []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var number uint64
	encoded, err := peer.ConsumeNumbers(payload, &number)
	poll := p.last
	if err != nil || poll == nil || number != p.number.Load() || !poll.pending[mirror] {
		return
	}
	if report, err := load.Decode(encoded); err == nil {
		poll.sum = load.Merge(poll.sum, report)
		poll.sum.MissingMirrors--
	}
	if delete(poll.pending, mirror); len(poll.pending) == 0 {
		close(poll.done)
	}
}

// reportLoad replies to the poll with the given number, unless the mirror has done so already.
func (r *receiver) reportLoad(poll uint64) error {
	if poll <= max(r.loadPoll, r.up.status.LoadPoll) {
		return nil
	}
	r.loadPoll = poll
	return r.up.wire.send(encode(msgLoad, peer.EncodeNumbers(poll), r.Load.Report().Encode()))
}
