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
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
)

// The feature level lets members of different releases coexist during an upgrade: a
// new feature is written to the log only once all members support it
// (fsm/protocol/level.go). The leader polls the members and then raises the level,
// irreversibly.
//
// Below protocol.MinLevel the cluster accepts no write, so it could not be drained or repaired. Only a
// reachable member with an older release may therefore hold back the raise to that level. An absent
// member that turns out to be too old stops with protocol.LevelError, and continues once it is upgraded.
//
// A new cluster is not in an upgrade, so a quorum raises it beyond protocol.MinLevel too.

// Raiser polls the members' levels, raises the cluster's, and lets writes wait for it.
type Raiser struct {
	component.Env
	// Known is the highest level that this node supports.
	Known protocol.Level
	// Mirrors, if not nil, returns the highest level that all of this node's mirrors support.
	Mirrors func() protocol.Level
	// Check, if not nil, returns a reason not to go beyond protocol.MinLevel although all members support a higher level.
	Check   func(context.Context) error
	Propose propose.Func
	// CatchUp performs a linearizable read.
	CatchUp func(context.Context) error
	// CheckDisk, if not nil, returns the reason that this node cannot store entries, and thus no raise, or nil.
	CheckDisk func() error
	// decided is closed once this node, as the leader, has found the level at which writes can begin.
	decided chan struct{}
	// heldBack is the string that Report found last.
	heldBack atomic.Value
}

// NewRaiser returns a raiser for a node that supports levels up to known.
func NewRaiser(env component.Env, known protocol.Level) *Raiser {
	return &Raiser{Env: env, Known: known, decided: make(chan struct{})}
}

// levelPollInterval is the interval at which the leader polls the members' feature levels.
const levelPollInterval = time.Second

// Run raises the level while this node is the leader, until ctx is done.
func (r *Raiser) Run(ctx context.Context) {
	admitWrites := sync.OnceFunc(func() { close(r.decided) })
	defer admitWrites()
	r.Leaders.WhileLeading(ctx, func(ctx context.Context) {
		for warned := false; ctx.Err() == nil; {
			if r.Applied.Level() >= r.Known {
				admitWrites()
				return
			}
			decided, err := r.raiseLevel(ctx)
			if decided {
				admitWrites()
			}
			if err != nil && !warned {
				r.Log.Warn("feature level not raised, so the members can still return to the previous release", "feature_level", uint64(r.Applied.Level()), "reason", err)
				warned = true
			}
			ctxutil.Sleep(ctx, levelPollInterval)
		}
	})
}

// AdmitProposal reports whether this node may propose the commands of a session, which it may from protocol.MinLevel on.
// Below that level, it waits until this node, as the leader, has raised the level or found that it must not. It
// stops waiting if this node is not known to lead, or ctx is done.
func (r *Raiser) AdmitProposal(ctx context.Context) bool {
	if r.Writable() {
		return true
	}
	ctx, cancel := r.Leaders.WhileLeader(ctx, r.Self)
	defer cancel()
	select {
	case <-r.decided:
	case <-ctx.Done():
	}
	return r.Writable()
}

// raiseLevel proposes the highest level that the cluster may have, if that is an increase. decided is
// false if the poll or the proposal has failed. The error is that of Raiser.Check.
func (r *Raiser) raiseLevel(ctx context.Context) (decided bool, _ error) {
	members, err := r.pollLevels(ctx)
	if err != nil || ctx.Err() != nil {
		return false, nil
	}
	reachable := slices.DeleteFunc(slices.Clone(members), func(m releases.Response) bool { return m.Err != nil })
	if !r.includeQuorum(reachable) {
		return false, nil
	}
	supported, current := r.Known, r.Applied.Level()
	for _, member := range reachable {
		supported = min(supported, member.Level)
	}
	if supported < protocol.MinLevel {
		return true, nil
	}
	level, held := supported, error(nil)
	if len(reachable) < len(members) && !r.isNew() {
		level = protocol.MinLevel
	} else if level > max(current, protocol.MinLevel) {
		held = r.check(ctx)
	}
	if held != nil {
		level = protocol.MinLevel
	}
	if level <= current {
		return true, held
	}
	_, err = r.Propose(ctx, [][]byte{protocol.EncodeRaise(level)})
	if err != nil {
		return false, nil
	}
	r.Log.Info("feature level raised", "feature_level", uint64(level))
	return true, held
}

func (r *Raiser) check(ctx context.Context) error {
	if r.Check == nil {
		return nil
	}
	return r.Check(ctx)
}

func (r *Raiser) checkDisk() error {
	if r.CheckDisk == nil {
		return nil
	}
	return r.CheckDisk()
}

var errUnreachable = errors.New("is unreachable")

// checkLevelSupport returns an error if any member may not support level. A member with an older release
// takes precedence over an unreachable one.
func checkLevelSupport(members []releases.Response, level protocol.Level) error {
	var unreachable error
	for _, member := range members {
		if member.Err != nil {
			unreachable = fmt.Errorf("member %s %w: %w; start that member, or remove it", member.ID, errUnreachable, member.Err)
		} else if member.Level < level {
			return olderRelease(member.ID)
		}
	}
	return unreachable
}

func olderRelease(id string) error {
	return fmt.Errorf("member %s runs an older release, or one of its mirrors does", id)
}

// pollLevels polls the feature level of every member, including non-voters.
func (r *Raiser) pollLevels(ctx context.Context) ([]releases.Response, error) {
	return releases.Poll(ctx, r.Peers, membership.IDs(r.Members.Latest()))
}

// Serve responds with the highest feature level that this node and its mirrors support. Otherwise
// upgrading the members would stop all older mirrors at once.
func (r *Raiser) Serve(context.Context, string, []byte) ([]byte, error) {
	level := r.Known
	if r.Mirrors != nil {
		level = min(level, max(r.Mirrors(), r.Applied.State().Level))
	}
	return peer.EncodeNumbers(uint64(level)), nil
}

// isNew reports whether the cluster has neither a feature level nor a write.
func (r *Raiser) isNew() bool {
	state := r.Applied.State()
	return state.Level == 0 && state.Tree.Revision() == 0
}

// includeQuorum reports whether a quorum of the voters is among the members.
func (r *Raiser) includeQuorum(members []releases.Response) bool {
	voters, present := r.Members.Voters(), 0
	for _, member := range members {
		if slices.Contains(voters, member.ID) {
			present++
		}
	}
	return present > len(voters)/2
}
