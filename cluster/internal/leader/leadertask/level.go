package leadertask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/releases"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
)

// The feature level lets members of different releases coexist during an upgrade: a
// new feature is written to the log only once all members support it
// (fsm/level.go). The leader polls the members and then raises the level,
// irreversibly.

// Raiser polls the members' levels, raises the cluster's, and lets writes wait for it.
type Raiser struct {
	component.Env
	// Known is the highest level that this node supports.
	Known fsm.Level
	// Mirrors, if not nil, returns the highest level that all of this node's mirrors support.
	Mirrors func() fsm.Level
	// Check, if not nil, returns a reason to keep the level although all members support a higher one.
	Check   func(context.Context) error
	Propose propose.Func
	// tried is closed once this node has tried to raise the level.
	tried chan struct{}
	// restoreNeeds is the level that a member has requested with AwaitRestore since the last poll, or 0.
	restoreNeeds atomic.Uint64
}

// NewRaiser returns a raiser for a node that supports levels up to known.
func NewRaiser(env component.Env, known fsm.Level) *Raiser {
	return &Raiser{Env: env, Known: known, tried: make(chan struct{})}
}

// levelPollInterval is the interval at which the leader polls the members' feature levels.
const levelPollInterval = time.Second

// heldPollInterval replaces levelPollInterval while only Raiser.Check holds the level back. After data is
// removed, writes may have to wait for the raise, which frees the garbage of lower levels.
const heldPollInterval = levelPollInterval / 2

// Run raises the level while this node is the leader, until ctx is done.
func (r *Raiser) Run(ctx context.Context) {
	tried := sync.OnceFunc(func() { close(r.tried) })
	defer tried()
	r.Leaders.WhileLeading(ctx, func(ctx context.Context) {
		defer tried()
		for warned := false; ctx.Err() == nil && r.Applied.State().Level < r.Known; {
			wait, err := levelPollInterval, r.raiseLevel(ctx)
			if tried(); err != nil {
				if !warned {
					r.Log.Warn("feature level not raised, so the members can still return to the previous release", "feature_level", uint64(r.Applied.State().Level), "reason", err)
				}
				warned, wait = true, heldPollInterval
			}
			lifecycle.Sleep(ctx, wait)
		}
	})
}

// AwaitFirstRaise delays the first writes of a new cluster until its leader has tried
// to raise the feature level, so that they are not applied by the rules of level 0.
// The attempt fails while a member is unreachable, and the writes then go ahead.
// It returns false if this node is not known to lead, or ctx is done first. The write must
// then not be proposed: Raft may lead already, and the write would precede the cluster's identity.
func (r *Raiser) AwaitFirstRaise(ctx context.Context) bool {
	if !r.isNew() {
		return true
	}
	ctx, cancel := r.Leaders.WhileLeader(ctx, r.Self)
	defer cancel()
	select {
	case <-r.tried:
		return true
	case <-ctx.Done():
		return false
	}
}

// raiseLevel proposes the highest level that all members support, if that is an increase. It returns
// only the error of Raiser.Check.
func (r *Raiser) raiseLevel(ctx context.Context) error {
	members, err := r.pollLevels(ctx)
	if err != nil {
		return nil
	}
	highest, unreachable := r.Known, func(m releases.Response) bool { return m.Err != nil }
	if needed := fsm.Level(r.restoreNeeds.Swap(0)); needed > 0 && r.isNew() && slices.ContainsFunc(members, unreachable) {
		members, highest = slices.DeleteFunc(members, unreachable), min(highest, needed)
		if !r.includeQuorum(members) {
			return nil
		}
	}
	for level := highest; level > r.Applied.State().Level; level-- {
		if checkLevelSupport(members, level) != nil {
			continue
		}
		if err := r.check(ctx); err != nil {
			return err
		}
		if _, err := r.Propose(ctx, [][]byte{fsm.EncodeRaise(level)}); err == nil {
			r.Log.Info("feature level raised", "feature_level", uint64(level))
		}
		break
	}
	return nil
}

func (r *Raiser) check(ctx context.Context) error {
	if r.Check == nil {
		return nil
	}
	return r.Check(ctx)
}

// Await waits until the cluster has the feature level that a write needs. It
// fails with ErrLevel immediately if a member does not support the level or Raiser.Check
// fails, or after Config.LeaderWait if a member is unreachable.
func (r *Raiser) Await(ctx context.Context, level fsm.Level) error {
	if r.Applied.State().Level >= level {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	members, err := r.pollLevels(ctx)
	if err == nil {
		err = checkLevelSupport(members, level)
	}
	if err == nil {
		if err := r.check(ctx); err != nil && r.Applied.State().Level < level {
			return fmt.Errorf("%w: the cluster stays at feature level %d instead of %d, so that its members can return to the previous release: %w", errs.ErrLevel, r.Applied.State().Level, level, err)
		}
	}
	if err == nil || errors.Is(err, errUnreachable) {
		_, ended := r.Applied.Await(ctx, func(s fsm.State) bool { return s.Level >= level })
		if ended == nil {
			return nil
		}
		if err == nil {
			err = ended
		}
	}
	return fmt.Errorf("%w: the cluster stays at feature level %d until all members support level %d: %w", errs.ErrLevel, r.Applied.State().Level, level, err)
}

var errUnreachable = errors.New("is unreachable")

// checkLevelSupport returns an error if any member may not support level. A member with an older release
// takes precedence over an unreachable one.
func checkLevelSupport(members []releases.Response, level fsm.Level) error {
	var unreachable error
	for _, member := range members {
		if member.Err != nil {
			unreachable = fmt.Errorf("member %s %w: %w; start that member, or remove it", member.ID, errUnreachable, member.Err)
		} else if member.Level < level {
			return fmt.Errorf("member %s runs an older release, or one of its mirrors does", member.ID)
		}
	}
	return unreachable
}

// pollLevels polls the feature level of every member, including non-voters.
func (r *Raiser) pollLevels(ctx context.Context) ([]releases.Response, error) {
	return releases.Poll(ctx, r.Peers, membership.IDs(r.Members.Latest()))
}

// Serve responds with the highest feature level that this node and its mirrors support. Otherwise
// upgrading the members would stop all older mirrors at once. A request that is not empty comes from
// AwaitRestore; earlier releases ignore its content.
func (r *Raiser) Serve(_ context.Context, from string, request []byte) ([]byte, error) {
	if needed := uint64(0); len(request) > 0 && peer.DecodeNumbers(request, &needed) == nil && r.Members.Has(from) {
		r.restoreNeeds.Store(needed)
	}
	level := r.Known
	if r.Mirrors != nil {
		level = min(level, max(r.Mirrors(), r.Applied.State().Level))
	}
	return peer.EncodeNumbers(uint64(level)), nil
}

// firstRaiseTime is how long a new leader is given to raise the feature level.
const firstRaiseTime = 500 * time.Millisecond

// Initialized returns the cluster's feature level. Level 0 usually means that the
// cluster or the node has just started, so it first waits for a leader, for up to
// Config.LeaderWait, and for that leader's firstRaiseTime.
func (r *Raiser) Initialized(ctx context.Context) fsm.Level {
	if level := r.Applied.State().Level; level > 0 {
		return level
	}
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	defer context.AfterFunc(r.Tasks.Context(), cancel)()
	if _, err := r.Leaders.Await(ctx); err == nil {
		ctx, cancel := context.WithTimeout(ctx, firstRaiseTime-r.Leaders.SinceChange())
		defer cancel()
		_, _ = r.Applied.Await(ctx, func(s fsm.State) bool { return s.Level > 0 })
	}
	return r.Applied.State().Level
}
