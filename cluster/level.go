package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// The feature level lets members of different releases coexist during an upgrade: a
// new feature is written to the log only once all members support it
// (fsm/level.go). The leader polls the members and then raises the level,
// irreversibly.

// levelPollInterval is the interval at which the leader polls the members' feature levels.
const levelPollInterval = time.Second

// levelLoop raises the feature level, while this node is the leader, once all members support a
// higher one. It returns when the cluster reaches the highest level that this node supports.
func (n *Node) levelLoop(ctx context.Context) {
	pause := time.NewTicker(levelPollInterval)
	defer pause.Stop()
	tried := sync.OnceFunc(func() { close(n.levelTried) })
	defer tried()
	for n.applied.State().Level < n.knownLevel {
		leader, own, changed := n.leadership.current()
		if own.term > 0 && leader == n.cfg.ID {
			n.raiseLevel(ctx)
			tried()
		}
		select {
		case <-pause.C:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// awaitFirstRaise delays the first writes of a new cluster until its leader has tried
// to raise the feature level, so that they are not applied by the rules of level 0.
// The attempt fails while a member is unreachable, and the writes then go ahead.
func (n *Node) awaitFirstRaise(ctx context.Context) {
	if state := n.applied.State(); state.Level > 0 || state.Tree.Revision() > 0 {
		return
	}
	ctx, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
	defer cancel()
	select {
	case <-n.levelTried:
	case <-ctx.Done():
	}
}

// raiseLevel proposes the highest level that all members support, if that is an increase.
func (n *Node) raiseLevel(ctx context.Context) {
	ctx, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
	defer cancel()
	members, err := n.pollLevels(ctx)
	if err != nil {
		return
	}
	for level := n.knownLevel; level > n.applied.State().Level; level-- {
		if checkLevelSupport(members, level) != nil {
			continue
		}
		if _, err := n.proposer.propose(ctx, [][]byte{fsm.EncodeRaise(level)}); err == nil {
			n.log.Info("feature level raised", "level", uint64(level))
		}
		return
	}
}

// awaitLevel waits until the cluster has the feature level that a write needs. It
// fails with ErrLevel immediately if a member does not support the level, or after
// Config.LeaderWait if a member is unreachable.
func (n *Node) awaitLevel(ctx context.Context, level fsm.Level) error {
	if n.applied.State().Level >= level {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.LeaderWait)
	defer cancel()
	members, err := n.pollLevels(ctx)
	if err == nil {
		err = checkLevelSupport(members, level)
	}
	if err == nil || errors.Is(err, errMemberUnreachable) {
		_, ended := n.applied.Await(ctx, func(s fsm.State) bool { return s.Level >= level })
		if ended == nil {
			return nil
		}
		if err == nil {
			err = ended
		}
	}
	return fmt.Errorf("%w: the cluster stays at feature level %d until all members support level %d: %w", ErrLevel, n.applied.State().Level, level, err)
}

// checkMembershipSupport rejects a membership change while a remaining member runs a
// release before level 1, which would treat its next snapshot as corrupt and never
// start again. Unreachable members are ignored; otherwise an initial member that
// never started could not be replaced.
func (n *Node) checkMembershipSupport(ctx context.Context, c memberChange) error {
	if n.applied.State().Level > 0 {
		return nil
	}
	members, err := n.pollLevels(ctx)
	for _, member := range members {
		if member.err == nil && member.level == 0 && (c.Action != actRemove || c.Member != member.id) {
			return fmt.Errorf("%w: member %s runs a release without membership changes; upgrade it first", ErrLevel, member.id)
		}
	}
	return err
}

// memberLevel is the highest feature level that a member supports, or the error from polling it.
type memberLevel struct {
	id    string
	level fsm.Level
	err   error
}

var errMemberUnreachable = errors.New("is unreachable")

// checkLevelSupport returns an error if any member may not support level. A member with an older release
// takes precedence over an unreachable one.
func checkLevelSupport(members []memberLevel, level fsm.Level) error {
	var silent error
	for _, member := range members {
		if member.err != nil {
			silent = fmt.Errorf("member %s %w: %w", member.id, errMemberUnreachable, member.err)
		} else if member.level < level {
			return fmt.Errorf("member %s runs an older release", member.id)
		}
	}
	return silent
}

// pollLevels polls the feature level of every member, including non-voters.
func (n *Node) pollLevels(ctx context.Context) ([]memberLevel, error) {
	configuration := n.raft.GetConfiguration()
	if err := configuration.Error(); err != nil {
		return nil, err
	}
	var members []string
	for _, server := range configuration.Configuration().Servers {
		members = append(members, string(server.ID))
	}
	return askEach(ctx, n, members, n.pollLevel)
}

// pollLevel polls one member. A release that predates levels has no handler, and counts as level 0.
func (n *Node) pollLevel(ctx context.Context, id string) memberLevel {
	member := memberLevel{id: id}
	response, err := n.transport.Call(ctx, id, kindLevel, nil)
	if errors.Is(err, transport.ErrNoHandler) {
		return member
	}
	if err == nil {
		err = decodeNumbers(response, (*uint64)(&member.level))
	}
	member.err = err
	return member
}

// serveLevel responds with the highest feature level that this node supports.
func (n *Node) serveLevel(context.Context, string, []byte) ([]byte, error) {
	return encodeNumbers(uint64(n.knownLevel)), nil
}
