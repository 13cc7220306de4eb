package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/lifecycle"
)

// leadership tracks the current leader. It is level-triggered: waiters read the
// current value, so they cannot miss the latest transition.
type leadership struct {
	raft *raft.Raft
	// elected is Raft's NotifyCh. Raft's main loop blocks if it is not read, so run
	// reads it until the node stops.
	elected <-chan bool
	// observed wakes run when Raft observes a leader change.
	observed chan raft.Observation
	// newerTerms delivers newer terms seen in heartbeats. Raft may be blocked on its disk
	// and process them much later.
	newerTerms <-chan uint64
	// reachableVoters returns how many voters are reachable, including this one.
	reachableVoters func() (answering, voters int)
	log             hclog.Logger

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
		established establishedTerm
		// changed fires when leader or reign changes.
		changed lifecycle.Signal
		// since is when leader last changed.
		since time.Time
	}

	// candidacies counts this node's candidacies, and leaders the leaders it has
	// seen.
	candidacies, leaders atomic.Uint64
}

// establishedTerm is an established leadership of this node: it has applied a barrier of its
// own term, and therefore every earlier commit. Winning the election alone does not
// imply that.
type establishedTerm struct {
	term uint64
	// barrier is the barrier's index. No later entry of this term is hidden from the
	// state machine.
	barrier uint64
}

func newLeadership(engine *raft.Raft, elected <-chan bool, log hclog.Logger) *leadership {
	l := &leadership{raft: engine, elected: elected, observed: make(chan raft.Observation, 1), log: log}
	l.mu.leaderCtx, l.mu.cancelLeaderCtx = context.WithCancel(context.Background())
	l.mu.since = time.Now()
	return l
}

// run follows Raft's leader changes until ctx is done. It waits for a new term's
// barrier on a separate goroutine, because that can take as long as the quorum is
// lost. The goroutine exits when leadership is lost or Raft shuts down.
func (l *leadership) run(ctx context.Context, tasks *lifecycle.Group) {
	observer := raft.NewObserver(l.observed, false, func(o *raft.Observation) bool {
		if o.Data == raft.Candidate {
			l.candidacies.Add(1)
		}
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	l.raft.RegisterObserver(observer)
	defer l.raft.DeregisterObserver(observer)
	alone := time.NewTimer(leaderlessAfter)
	defer alone.Stop()
	for {
		if l.refresh() {
			alone.Reset(leaderlessAfter)
		}
		select {
		case <-alone.C:
			if leader, _, _ := l.current(); leader == "" {
				answering, voters := l.reachableVoters()
				l.log.Warn("no leader: an election needs a quorum of the voters", "answering", answering, "voters", voters)
			}
		case won := <-l.elected:
			l.clearEstablished()
			if won {
				tasks.GoOnRaft(func(context.Context) { l.establish() })
			}
		case term := <-l.newerTerms:
			if _, own, _ := l.current(); own.term > 0 && own.term < term {
				l.clearEstablished()
			}
		case <-l.observed:
		case <-ctx.Done():
			return
		}
	}
}

// leaderlessAfter spans several elections. After this long without a leader, the
// node logs that the quorum is lost.
const leaderlessAfter = 5 * time.Second

// refresh reads Raft's current leader, and reports whether it has changed.
func (l *leadership) refresh() bool {
	_, id := l.raft.LeaderWithID()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.leader == string(id) {
		return false
	}
	l.mu.leader, l.mu.since = string(id), time.Now()
	l.resetLeaderContext()
	if id != "" {
		l.leaders.Add(1)
		l.log.Info("new leader", "leader", string(id))
	}
	return true
}

// establish establishes leadership after an election win. If this node is still the leader in the
// same term after the barrier, the barrier belongs to that term.
func (l *leadership) establish() {
	term := l.raft.CurrentTerm()
	barrier := l.raft.Barrier(0)
	if barrier.Error() != nil || l.raft.State() != raft.Leader || l.raft.CurrentTerm() != term {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if term > l.mu.established.term {
		l.mu.established = establishedTerm{term: term, barrier: barrier.(raft.IndexFuture).Index()}
		l.mu.changed.Fire()
	}
}

func (l *leadership) clearEstablished() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.established != (establishedTerm{}) {
		l.mu.established = establishedTerm{}
		l.resetLeaderContext()
	}
}

// resetLeaderContext cancels and replaces the leader context, and wakes all waiters. l.mu must be held.
func (l *leadership) resetLeaderContext() {
	l.mu.cancelLeaderCtx()
	l.mu.leaderCtx, l.mu.cancelLeaderCtx = context.WithCancel(context.Background())
	l.mu.changed.Fire()
}

// current returns the leader's ID or "", this node's established leadership or zero, and a channel
// that is closed when either changes.
func (l *leadership) current() (leader string, own establishedTerm, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.leader, l.mu.established, l.mu.changed.Wait()
}

// leaderless returns how long no leader has been known, or 0 if one is known.
func (l *leadership) leaderless() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.leader != "" {
		return 0
	}
	return time.Since(l.mu.since)
}

// sinceChange returns the time since the leader last changed.
func (l *leadership) sinceChange() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.mu.since)
}

// leader returns the leader as seen by the node self, and a channel that is closed when it changes.
// An established leadership that lingers after another node has become the leader is ignored.
func (l *leadership) leader(self string) (leader Leader, changed <-chan struct{}) {
	id, own, changed := l.current()
	if id == self {
		return Leader{ID: id, Term: own.term}, changed
	}
	return Leader{ID: id}, changed
}

// await waits until a leader is known and returns its ID. If ctx is done, it returns the cause.
func (l *leadership) await(ctx context.Context) (leader string, err error) {
	err = l.awaitChange(ctx, func(id string) bool {
		leader = id
		return id != ""
	})
	return leader, err
}

// awaitOther waits until a member other than self is the known leader.
func (l *leadership) awaitOther(ctx context.Context, self string) error {
	return l.awaitChange(ctx, func(id string) bool { return id != "" && id != self })
}

// awaitChange waits until done accepts the leader. A done context takes precedence,
// because callers rely on the error to leave their retry loops.
func (l *leadership) awaitChange(ctx context.Context, done func(leader string) bool) error {
	for {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		leader, _, changed := l.current()
		if done(leader) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// errLeaderChanged cancels a request whose target is no longer the known leader.
var errLeaderChanged = errors.New("the leader has changed")

// whileLeads returns a context that is also canceled as soon as id is no longer the
// known leader. Without it, a request to a partitioned or paused leader would hang.
func (l *leadership) whileLeads(ctx context.Context, id string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.leader != id {
		cancel(errLeaderChanged)
	}
	stop := context.AfterFunc(l.mu.leaderCtx, func() { cancel(errLeaderChanged) })
	return ctx, func() { stop(); cancel(nil) }
}
