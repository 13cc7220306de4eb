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
	"example.com/gstate/cluster/internal/storage"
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
		// changed fires when leader or reign changes.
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
	l := &Tracker{opt: opt, observed: make(chan raft.Observation, 1)}
	l.mu.leaderCtx, l.mu.cancelLeaderCtx = context.WithCancel(context.Background())
	l.mu.since = time.Now()
	return l
}

// Run follows Raft's leader changes until ctx is done. It waits for a new term's
// barrier on a separate goroutine, because that can take as long as the quorum is
// lost. The goroutine exits when leadership is lost or Raft shuts down.
func (l *Tracker) Run(ctx context.Context) {
	observer := raft.NewObserver(l.observed, false, func(o *raft.Observation) bool {
		if o.Data == raft.Candidate {
			l.candidacies.Add(1)
		}
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	l.opt.Raft.RegisterObserver(observer)
	defer l.opt.Raft.DeregisterObserver(observer)
	alone := time.NewTimer(leaderlessAfter)
	defer alone.Stop()
	for {
		if l.refresh() {
			alone.Reset(leaderlessAfter)
		}
		select {
		case <-alone.C:
			if leader, _, _ := l.Current(); leader == "" {
				reachable, voters := l.ReachableVoters()
				l.opt.Log.Warn("no leader: an election needs a quorum of the voters", "answering", reachable, "voters", voters)
			}
		case won := <-l.opt.Elected:
			l.clearEstablished()
			if won {
				l.opt.Tasks.GoOnRaft(func(context.Context) { l.establish() })
			}
		case term := <-l.opt.NewerTerms:
			if _, own, _ := l.Current(); own.Term > 0 && own.Term < term {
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
func (l *Tracker) refresh() bool {
	_, id := l.opt.Raft.LeaderWithID()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.leader == string(id) {
		return false
	}
	l.mu.leader, l.mu.since = string(id), time.Now()
	l.resetLeaderContext()
	if id != "" {
		l.leaders.Add(1)
		l.opt.Log.Info("new leader", "leader", string(id))
	}
	return true
}

// establish establishes leadership after an election win. If this node is still the leader in the
// same term after the barrier, the barrier belongs to that term.
func (l *Tracker) establish() {
	term := l.opt.Raft.CurrentTerm()
	barrier := l.opt.Raft.Barrier(0)
	if barrier.Error() != nil || l.opt.Raft.State() != raft.Leader || l.opt.Raft.CurrentTerm() != term {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if term > l.mu.established.Term {
		if l.mu.established.Term > 0 {
			l.resetLeaderContext() // work begun in the earlier term must end
		}
		l.mu.established = Established{Term: term, Barrier: barrier.(raft.IndexFuture).Index()}
		l.mu.changed.Fire()
	}
}

func (l *Tracker) clearEstablished() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.established != (Established{}) {
		l.mu.established = Established{}
		l.resetLeaderContext()
	}
}

// resetLeaderContext cancels and replaces the leader context, and wakes all waiters. l.mu must be held.
func (l *Tracker) resetLeaderContext() {
	l.mu.cancelLeaderCtx()
	l.mu.leaderCtx, l.mu.cancelLeaderCtx = context.WithCancel(context.Background())
	l.mu.changed.Fire()
}

// Current returns the leader's ID or "", this node's established leadership or zero, and a channel
// that is closed when either changes.
func (l *Tracker) Current() (leader string, own Established, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.leader, l.mu.established, l.mu.changed.Wait()
}

// Leaderless returns how long no leader has been known, or 0 if one is known.
func (l *Tracker) Leaderless() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.leader != "" {
		return 0
	}
	return time.Since(l.mu.since)
}

// SinceChange returns the time since the leader last changed.
func (l *Tracker) SinceChange() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.mu.since)
}

// Leader returns the leader's ID or "", and a channel that is closed when the leader changes. term
// is non-zero only if this node is the established leader. An established leadership that lingers
// after another node has become the leader is ignored.
func (l *Tracker) Leader() (id string, term uint64, changed <-chan struct{}) {
	id, own, changed := l.Current()
	if id != l.opt.Self {
		return id, 0, changed
	}
	return id, own.Term, changed
}

// Counts returns how many leaders this node has seen, and how often it became a candidate.
func (l *Tracker) Counts() (leaders, candidacies uint64) {
	return l.leaders.Load(), l.candidacies.Load()
}

// ReachableVoters returns the number of reachable voters, including this node, and of all voters. A
// voter is reachable if it has responded recently and since the leader was lost; each election sends
// it an RPC.
func (l *Tracker) ReachableVoters() (reachable, voters int) {
	recent := min(l.Leaderless(), 10*l.opt.ElectionTimeout)
	configuration, _, _ := l.opt.Members.Committed()
	for _, id := range storage.Voters(configuration) {
		if voters++; id == l.opt.Self || time.Since(l.opt.LastContact(id)) < recent {
			reachable++
		}
	}
	return reachable, voters
}
