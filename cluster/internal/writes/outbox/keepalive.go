package outbox

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// Keepalive renews the lease of this node's session while the session owns ephemeral items, and
// revokes the lease when the node closes or leaves.
type Keepalive struct {
	component.Env
	// Session returns the number of this node's session, or 0.
	Session func() uint64
	Router  Router
}

const (
	// refreshesPerTTL allows one keepalive to be lost, or delayed by an election,
	// without the session's lease expiring.
	refreshesPerTTL = 3
	// retriesPerTTL sets how soon a failed keepalive is retried.
	retriesPerTTL = 20
)

// Run sends the keepalives until ctx is done.
func (k *Keepalive) Run(ctx context.Context) {
	for ctx.Err() == nil {
		ttl, err := k.awaitSessionTTL(ctx, 0)
		if err != nil {
			return
		}
		pause := keepaliveInterval(ttl)
		sending, cancel := context.WithTimeout(ctx, pause)
		if err := k.commandSession(sending, protocol.KindRefresh); err != nil {
			pause = ttl / retriesPerTTL
		} else {
			// All nodes renew at multiples of the interval on the wall clock, so that their keepalives share log entries.
			now := time.Now()
			pause -= now.Sub(now.Truncate(pause))
		}
		cancel()
		pausing, cancel := context.WithTimeout(ctx, pause)
		_, _ = k.awaitSessionTTL(pausing, ttl)
		cancel()
	}
}

// keepaliveInterval returns the interval between keepalives. They also keep the session
// itself alive, which expires after protocol.SessionTTL without any command.
func keepaliveInterval(ttl time.Duration) time.Duration {
	return min(ttl, protocol.SessionTTL*time.Millisecond) / refreshesPerTTL
}

// awaitSessionTTL waits until the TTL of this node's session differs from known,
// and returns it. 0 means that the session has no lease.
func (k *Keepalive) awaitSessionTTL(ctx context.Context, known time.Duration) (ttl time.Duration, err error) {
	_, err = k.Applied.Await(ctx, func(state fsm.State) bool {
		milliseconds, _ := state.SessionTTL(k.Session())
		ttl = time.Duration(milliseconds) * time.Millisecond
		return ttl != known
	})
	return ttl, err
}

// TryRevoke revokes the lease of this node's session, so that other nodes need
// not wait for it to expire. It takes at most the election timeout.
func (k *Keepalive) TryRevoke() {
	if _, leased := k.Applied.State().SessionTTL(k.Session()); !leased {
		return
	}
	ctx, cancel := context.WithTimeout(k.Tasks.Context(), k.ElectionTimeout)
	defer cancel()
	if err := k.commandSession(ctx, protocol.KindLeave); err != nil {
		k.Log.Warn("failed to end the session; its ephemeral items remain until the TTL expires", "error", err)
	}
}

// Revoke retries TryRevoke until it succeeds, ctx is done, or there has been
// no leader for Config.LeaderWait.
func (k *Keepalive) Revoke(ctx context.Context) error {
	for attempt := 0; k.Tasks.Context().Err() == nil; attempt++ {
		if _, leased := k.Applied.State().SessionTTL(k.Session()); !leased {
			return nil
		}
		if _, err := k.Leaders.AwaitBriefly(ctx); err != nil {
			return err
		}
		k.TryRevoke()
		k.Leaders.Backoff(ctx, attempt)
	}
	return errs.ErrClosed
}

// commandSession makes one attempt to commit a command for this node's session, and waits until the
// command is applied locally.
func (k *Keepalive) commandSession(ctx context.Context, kind protocol.Kind) error {
	leader, err := k.Leaders.Await(ctx)
	if err != nil {
		return err
	}
	command := protocol.AppendCommand(nil, kind, protocol.Header{Session: k.Session()}, nil)
	result, err := k.Router.Route(ctx, leader, [][]byte{command})
	if err == nil && len(result.Answers) != 1 {
		err = errors.New("the leader's response has no result")
	}
	if err != nil {
		return err
	}
	return k.Router.AwaitApplied(ctx, result)
}
