package cluster

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/fsm"
)

const (
	// refreshesPerTTL allows one keepalive to be lost, or delayed by an election,
	// without the session's lease expiring.
	refreshesPerTTL = 3
	// retriesPerTTL sets how soon a failed keepalive is retried.
	retriesPerTTL = 20
)

// sessionKeepaliveLoop sends keepalives for this node's session while the session owns
// ephemeral items.
func (n *Node) sessionKeepaliveLoop(ctx context.Context) {
	for ctx.Err() == nil {
		ttl, err := n.awaitSessionTTL(ctx, 0)
		if err != nil {
			return
		}
		pause := keepaliveInterval(ttl)
		if err := n.refreshSession(ctx, pause); err != nil {
			pause = ttl / retriesPerTTL
		}
		pausing, cancel := context.WithTimeout(ctx, pause)
		_, _ = n.awaitSessionTTL(pausing, ttl)
		cancel()
	}
}

// keepaliveInterval returns the interval between keepalives. They also keep the session
// itself alive, which expires after fsm.SessionTTL without any command.
func keepaliveInterval(ttl time.Duration) time.Duration {
	return min(ttl, fsm.SessionTTL*time.Millisecond) / refreshesPerTTL
}

// awaitSessionTTL waits until the TTL of this node's session differs from known,
// and returns it. 0 means that the session has no lease.
func (n *Node) awaitSessionTTL(ctx context.Context, known time.Duration) (ttl time.Duration, err error) {
	_, err = n.applied.Await(ctx, func(state fsm.State) bool {
		whole, _ := state.SessionTTL(n.outbox.session())
		ttl = time.Duration(whole) * time.Millisecond
		return ttl != known
	})
	return ttl, err
}

// refreshSession sends one keepalive, with a timeout.
func (n *Node) refreshSession(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return n.commandSession(ctx, fsm.KindRefresh)
}

// leaveSession revokes the lease of this node's session, so that other nodes need
// not wait for it to expire. It takes at most the election timeout.
func (n *Node) leaveSession() {
	if _, leased := n.applied.State().SessionTTL(n.outbox.session()); !leased {
		return
	}
	ctx, cancel := context.WithTimeout(n.tasks.Context(), n.cfg.ElectionTimeout)
	defer cancel()
	if err := n.commandSession(ctx, fsm.KindLeave); err != nil {
		n.log.Warn("failed to end the session; its ephemeral items remain until the TTL expires", "error", err)
	}
}

// endSession retries leaveSession until it succeeds, ctx is done, or there has been
// no leader for Config.LeaderWait.
func (n *Node) endSession(ctx context.Context) error {
	for attempt := 0; n.tasks.Context().Err() == nil; attempt++ {
		if _, leased := n.applied.State().SessionTTL(n.outbox.session()); !leased {
			return nil
		}
		if _, err := n.awaitLeaderBriefly(ctx); err != nil {
			return err
		}
		n.leaveSession()
		n.pause(ctx, attempt)
	}
	return ErrClosed
}

// commandSession makes one attempt to commit a command for this node's session, and waits until the
// command is applied locally.
func (n *Node) commandSession(ctx context.Context, kind fsm.Kind) error {
	leader, err := n.awaitLeader(ctx)
	if err != nil {
		return err
	}
	command := fsm.AppendCommand(nil, kind, fsm.Header{Session: n.outbox.session()}, nil)
	result, err := n.route(ctx, leader, [][]byte{command})
	if err == nil && len(result.answers) != 1 {
		err = errors.New("the leader's response has no result")
	}
	if err != nil {
		return err
	}
	return n.awaitApplied(ctx, result)
}
