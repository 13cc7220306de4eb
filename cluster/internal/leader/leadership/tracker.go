// Package leadership tracks who leads the cluster, and runs work that depends on that.
package leadership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/internal/ctxutil"
)

// Raft is the part of *raft.Raft that a Tracker uses.
type Raft interface {
	RegisterObserver(*raft.Observer)
	DeregisterObserver(*raft.Observer)
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	State() raft.RaftState
	CurrentTerm() uint64
	Barrier(timeout time.Duration) raft.Future
}

// Options configures a Tracker.
type Options struct {
	Self string
	Raft Raft
	// Elected is Raft's NotifyCh. Raft's main loop blocks if it is not read, so Run reads it
	// until the node stops.
	Elected <-chan bool
	// NewerTerms delivers newer terms seen in heartbeats. Raft may be blocked on its disk and
	// process them much later.
	NewerTerms <-chan uint64
	Members    *membership.View
	// Prepare, if not nil, is called after a new leader's barrier. The leadership is established
	// once it has succeeded.
	Prepare func() error
	// OnChange, if not nil, is called with each new leader, and with "" when the leader is lost. It must not block.
	OnChange func(leader string)
	// Obstacle, if not nil, returns a reason of the node's own that it follows no leader, or nil.
	Obstacle func() error
	// LastContact returns the time of a member's last response to Raft.
	LastContact                 func(id string) time.Time
	ElectionTimeout, LeaderWait time.Duration
	Tasks                       *lifecycle.Group
	Log                         hclog.Logger
}

// Tracker tracks the current leader. It is level-triggered: waiters read the current value, so they
// cannot miss the latest transition.
type Tracker struct {
	opt Options
	// observed wakes Run when Raft observes a leader change.
	observed chan raft.Observation

	mu struct {
		sync.Mutex
		// leader is the ID of the leader that Raft last reported, or "" if none is known.
		leader string
		// leaderCtx is the leader context. cancelLeaderCtx cancels it when the leader changes, and also when
		// this node loses an established leadership, because the node may be re-elected before the
		// change is noticed.
		leaderCtx       context.Context
		cancelLeaderCtx context.CancelFunc
		// established is this node's established leadership, or zero.
		established Established
		// changed fires when leader or established changes.
		changed lifecycle.Signal
		// since is when leader last changed.
		since time.Time
	}

	// candidacies counts this node's candidacies, and leaders the leaders it has
	// seen.
	candidacies, leaders atomic.Uint64
}

// Established is an established leadership of this node: it has applied a barrier of its
// own term, and therefore every earlier commit. Winning the election alone does not
// imply that.
type Established struct {
	Term uint64
	// Barrier is the barrier's index. No later entry of this term is hidden from the
	// state machine.
	Barrier uint64
}

// NewTracker returns a tracker that knows no leader until Run is called.
func NewTracker(opt Options) *Tracker {
	t := &Tracker{opt: opt, observed: make(chan raft.Observation, 1)}
	t.mu.leaderCtx, t.mu.cancelLeaderCtx = context.WithCancel(context.Background())
	t.mu.since = time.Now()
	return t
}

// Run follows Raft's leader changes until ctx is done. It waits for a new term's
// barrier on a separate goroutine, because that can take as long as the quorum is
// lost. The goroutine exits when leadership is lost or Raft shuts down.
func (t *Tracker) Run(ctx context.Context) {
	observer := raft.NewObserver(t.observed, false, func(o *raft.Observation) bool {
		if o.Data == raft.Candidate {
			t.candidacies.Add(1)
		}
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	t.opt.Raft.RegisterObserver(observer)
	defer t.opt.Raft.DeregisterObserver(observer)
	leaderless := time.NewTimer(leaderlessAfter)
	defer leaderless.Stop()
	for {
		if t.refresh() {
			leaderless.Reset(leaderlessAfter)
		}
		select {
		case <-leaderless.C:
			if leader, _, _ := t.Current(); leader == "" {
				reachable, voters := t.ReachableVoters()
				t.opt.Log.Warn("no leader: an election needs a quorum of the voters", "answering", reachable, "voters", voters)
			}
		case won := <-t.opt.Elected:
			t.clearEstablished()
			if won {
				t.opt.Tasks.GoOnRaft(func(context.Context) { t.establish() })
			}
		case term := <-t.opt.NewerTerms:
			if _, own, _ := t.Current(); own.Term > 0 && own.Term < term {
				t.clearEstablished()
			}
		case <-t.observed:
		case <-ctx.Done():
			return
		}
	}
}

// leaderlessAfter spans several elections. After this long without a leader, the
// node logs that the quorum is lost.
const leaderlessAfter = 5 * time.Second

// refresh reads Raft's current leader, and reports whether it has changed.
func (t *Tracker) refresh() bool {
	_, id := t.opt.Raft.LeaderWithID()
	return t.SetLeader(string(id))
}

// SetLeader records the leader, or "" for none, and reports whether it has changed. A mirror, which
// has no Raft, calls it instead of Run. Calls must not overlap.
func (t *Tracker) SetLeader(id string) bool {
	t.mu.Lock()
	same := t.mu.leader == id
	t.mu.Unlock()
	if same {
		return false
	}
	if id != "" { // first, so that whoever sees the leader also finds the line
		t.opt.Log.Info("new leader", "leader", id)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.leader, t.mu.since = id, time.Now()
	t.resetLeaderContext()
	if t.opt.OnChange != nil {
		t.opt.OnChange(id)
	}
	if id != "" {
		t.leaders.Add(1)
	}
	return true
}

// establish establishes leadership after an election win. If this node is still the leader in the
// same term after the barrier, the barrier belongs to that term.
func (t *Tracker) establish() {
	term := t.opt.Raft.CurrentTerm()
	barrier := t.opt.Raft.Barrier(0)
	if barrier.Error() != nil || t.opt.Prepare != nil && t.opt.Prepare() != nil {
		return
	}
	if t.opt.Raft.State() != raft.Leader || t.opt.Raft.CurrentTerm() != term {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.mu.established.Term {
		if t.mu.established.Term > 0 {
			t.resetLeaderContext() // work begun in the earlier term must end
		}
		t.mu.established = Established{Term: term, Barrier: barrier.(raft.IndexFuture).Index()}
		t.mu.changed.Fire()
	}
}

func (t *Tracker) clearEstablished() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.established != (Established{}) {
		t.mu.established = Established{}
		t.resetLeaderContext()
	}
}

// resetLeaderContext cancels and replaces the leader context, and wakes all waiters. t.mu must be held.
func (t *Tracker) resetLeaderContext() {
	t.mu.cancelLeaderCtx()
	t.mu.leaderCtx, t.mu.cancelLeaderCtx = context.WithCancel(context.Background())
	t.mu.changed.Fire()
}

// Current returns the leader's ID or "", this node's established leadership or zero, and a channel
// that is closed when either changes.
func (t *Tracker) Current() (leader string, own Established, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.leader, t.mu.established, t.mu.changed.Wait()
}

// Leaderless returns how long no leader has been known, or 0 if one is known.
func (t *Tracker) Leaderless() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.leader != "" {
		return 0
	}
	return time.Since(t.mu.since)
}

// SinceChange returns the time since the leader last changed.
func (t *Tracker) SinceChange() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.mu.since)
}

// Leader returns the leader's ID or "", and a channel that is closed when the leader changes. term
// is non-zero only if this node is the established leader. An established leadership that lingers
// after another node has become the leader is ignored.
func (t *Tracker) Leader() (id string, term uint64, changed <-chan struct{}) {
	id, own, changed := t.Current()
	if id != t.opt.Self {
		return id, 0, changed
	}
	return id, own.Term, changed
}

// Counts returns how many leaders this node has seen, and how often it became a candidate.
func (t *Tracker) Counts() (leaders, candidacies uint64) {
	return t.leaders.Load(), t.candidacies.Load()
}

// ReachableVoters returns the number of reachable voters, including this node, and of all voters. A
// voter is reachable if it has responded recently and since the leader was lost; each election sends
// it an RPC.
func (t *Tracker) ReachableVoters() (reachable, voters int) {
	recent := min(t.Leaderless(), 10*t.opt.ElectionTimeout)
	for _, id := range t.opt.Members.Voters() {
		if voters++; id == t.opt.Self || time.Since(t.opt.LastContact(id)) < recent {
			reachable++
		}
	}
	return reachable, voters
}

// Await waits until a leader is known and returns its ID. If ctx is done, it returns the cause.
func (t *Tracker) Await(ctx context.Context) (leader string, err error) {
	err = t.awaitChange(ctx, func(id string) bool {
		leader = id
		return id != ""
	})
	return leader, err
}

// AwaitOther waits until a member other than this node is the known leader.
func (t *Tracker) AwaitOther(ctx context.Context) error {
	return t.awaitChange(ctx, func(id string) bool { return id != "" && id != t.opt.Self })
}

// awaitChange waits until done accepts the leader. A done context takes precedence,
// because callers rely on the error to leave their retry loops.
func (t *Tracker) awaitChange(ctx context.Context, done func(leader string) bool) error {
	for ctx.Err() == nil {
		leader, _, changed := t.Current()
		if done(leader) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// ErrNotLeading is returned by a node that is not an established leader.
var ErrNotLeading = errors.New("this node is not the leader, or has not applied the first entry of its term")

// errLeaderChanged cancels a request whose target is no longer the known leader.
var errLeaderChanged = errors.New("the leader has changed")

// WhileLeader returns a context that is also canceled as soon as id is no longer the
// known leader. Without it, a request to a partitioned or paused leader would hang.
func (t *Tracker) WhileLeader(ctx context.Context, id string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.leader != id {
		cancel(errLeaderChanged)
	}
	stop := context.AfterFunc(t.mu.leaderCtx, func() { cancel(errLeaderChanged) })
	return ctx, func() { stop(); cancel(nil) }
}

// AwaitBriefly is like Await, but fails with ErrNoLeader after Options.LeaderWait.
func (t *Tracker) AwaitBriefly(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, t.opt.LeaderWait, fmt.Errorf("%w for %v", errs.ErrNoLeader, t.opt.LeaderWait))
	defer cancel()
	return t.Await(ctx)
}

// AwaitEstablished waits until this node, as the leader, has applied all earlier commits. It fails
// with raft.ErrNotLeader if this node is not the leader.
func (t *Tracker) AwaitEstablished(ctx context.Context) error {
	var leader string
	var term uint64
	err := t.awaitChange(ctx, func(string) bool {
		leader, term, _ = t.Leader()
		return leader != t.opt.Self || term > 0
	})
	if err == nil && leader != t.opt.Self {
		return raft.ErrNotLeader
	}
	return err
}

// AwaitLoss blocks until the node has had no leader for limit, ctx is done
// or the node stops, and returns the reason.
func (t *Tracker) AwaitLoss(ctx context.Context, limit time.Duration) error {
	for {
		leader, _, changed := t.Current()
		var expired <-chan time.Time
		if leader == "" {
			elapsed := t.Leaderless()
			if elapsed >= limit {
				return fmt.Errorf("%w for %v: this node may be partitioned from the quorum", errs.ErrNoLeader, elapsed.Round(100*time.Millisecond))
			}
			expired = time.After(limit - elapsed)
		}
		select {
		case <-changed:
		case <-expired:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.opt.Tasks.Context().Done():
			return context.Cause(t.opt.Tasks.Context())
		}
	}
}

// HasLeader reports whether a leader is known.
func (t *Tracker) HasLeader() bool {
	leader, _, _ := t.Current()
	return leader != ""
}

// ExplainWait adds ErrNoLeader, or else the obstacle, to the cause of a failed wait if no leader is known.
func (t *Tracker) ExplainWait(cause error) error {
	if t.HasLeader() {
		return cause
	}
	if t.opt.Obstacle != nil {
		if obstacle := t.opt.Obstacle(); obstacle != nil {
			return fmt.Errorf("%w: %w: %w", errs.ErrNotReady, obstacle, cause)
		}
	}
	return fmt.Errorf("%w: %w", errs.ErrNoLeader, cause)
}

// The delay between attempts doubles from minBackoff up to maxBackoff.
const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// Backoff waits before a retry. A leader change ends the wait early.
func (t *Tracker) Backoff(ctx context.Context, attempt int) {
	_, _, changed := t.Current()
	select {
	case <-time.After(min(minBackoff<<min(attempt, 10), maxBackoff)):
	case <-changed:
	case <-ctx.Done():
	}
}

// Retry calls try with the current leader, and backs off, until try returns true or ctx is done.
func (t *Tracker) Retry(ctx context.Context, try func(leader string) (done bool)) error {
	for attempt := 0; ; attempt++ {
		leader, err := t.Await(ctx)
		if err != nil || try(leader) {
			return err
		}
		t.Backoff(ctx, attempt)
	}
}

// WhileLeading calls run each time this node becomes the established leader, until ctx is done.
// run's context is canceled when that leadership ends.
func (t *Tracker) WhileLeading(ctx context.Context, run func(ctx context.Context)) {
	for ctx.Err() == nil {
		t.mu.Lock()
		established := t.mu.leader == t.opt.Self && t.mu.established.Term > 0
		leaderCtx, changed := t.mu.leaderCtx, t.mu.changed.Wait()
		t.mu.Unlock()
		if established {
			// Deriving it from leaderCtx cancels it before any waiter learns of the change.
			leading, cancel := context.WithCancel(leaderCtx)
			stop := context.AfterFunc(ctx, cancel)
			run(leading)
			stop()
			cancel()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Every calls run at each interval at which this node is the established leader, until ctx is
// done. run's context is canceled when that leadership ends.
func (t *Tracker) Every(ctx context.Context, interval time.Duration, run func(ctx context.Context)) {
	for ctxutil.Sleep(ctx, interval) {
		if _, term, _ := t.Leader(); term > 0 {
			leading, cancel := t.WhileLeader(ctx, t.opt.Self)
			run(leading)
			cancel()
		}
	}
}
