// Package leadership tracks who leads the cluster, and runs work that depends on that.
package leadership

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/membership"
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
// has no Raft, calls it instead of Run.
func (t *Tracker) SetLeader(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.leader == id {
		return false
	}
	t.mu.leader, t.mu.since = id, time.Now()
	t.resetLeaderContext()
	if id != "" {
		t.leaders.Add(1)
		t.opt.Log.Info("new leader", "leader", id)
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
