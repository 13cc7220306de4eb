package names

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// retryInterval is how often a dial without a fresh answer repeats its lookup or its attempt.
	retryInterval = 250 * time.Millisecond
	// fallbackDelay is how long one address of a name may be silent before the next is dialed too, as in net.Dialer.
	fallbackDelay = 300 * time.Millisecond
)

// ErrPending means that a dial ended before it had an address to try. The lookup continues.
var ErrPending = errors.New("the DNS lookup has not finished")

// Sockets has the methods of transport.Network.
type Sockets interface {
	Listen(ctx context.Context, address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Network is a network with its cache. Package transport recognizes the type, also below TLS, and
// calls Connect in place of Dial. All dials of a node can thus share one cache.
type Network struct {
	Sockets
	Cache *Cache
	// Check, if not nil, can reject an address before it is resolved.
	Check func(ctx context.Context, address string) error
}

// Handshake takes ownership of a new connection, and checks who is at its other end. It must return
// when ctx is done.
type Handshake func(ctx context.Context, c net.Conn) error

// Conclusive marks the error of a Handshake that callers may act on even if the address was a remembered one.
func Conclusive(err error) error { return conclusiveError{err} }

type conclusiveError struct{ error }

func (e conclusiveError) Unwrap() error { return e.error }

type freshKey struct{}

// RequireFresh returns a context in which Connect dials no remembered address. It is for requests
// that must not reach an unrelated node, or whose response can stop this one.
func RequireFresh(ctx context.Context) context.Context {
	return context.WithValue(ctx, freshKey{}, true)
}

// Connect dials address and runs handshake, until ctx is done. It may call handshake again after a
// failure. The error has the text of a failure at a remembered address, but does not wrap it.
func (n Network) Connect(ctx context.Context, address string, handshake Handshake) error {
	if n.Check != nil {
		if err := n.Check(ctx, address); err != nil {
			return err
		}
	}
	e := n.Cache.entryOf(address)
	if e == nil {
		return attempt(ctx, func(ctx context.Context) (net.Conn, error) { return n.Dial(ctx, address) }, handshake)
	}
	_, port, _ := net.SplitHostPort(address) // entryOf has parsed it
	return n.Cache.resolve(ctx, e, func(ctx context.Context, answer []string) error {
		addresses := make([]string, len(answer))
		for i, host := range answer {
			addresses[i] = net.JoinHostPort(host, port)
		}
		return attempt(ctx, func(ctx context.Context) (net.Conn, error) { return n.dialName(ctx, e, addresses) }, handshake)
	})
}

// attemptFunc connects to one of the hosts in an answer.
type attemptFunc func(ctx context.Context, answer []string) error

// resolve looks a name up and calls try with the answer. While the lookup is overdue it keeps trying
// the remembered answer, because the peer may be restarting there.
func (c *Cache) resolve(ctx context.Context, e *entry, try attemptFunc) error {
	before := c.lookUp(e)
	before.await(ctx, overdueAfter-time.Since(before.startedAt))
	var failure error // at the remembered address
	for ctx.Err() == nil {
		state := c.read(e)
		finished, recent := state.results > before.results, state.recent()
		switch {
		case finished && state.err == nil:
			return try(ctx, state.answer)
		case recent || state.answer != nil && ctx.Value(freshKey{}) == nil:
			c.report(e, msgRemembered, cmp.Or(state.err, ErrPending))
			failure = c.tryUntilReplaced(ctx, e, state, try)
			if _, conclusive := errors.AsType[conclusiveError](failure); failure == nil || conclusive {
				return failure
			}
			if now := c.read(e); now.succeeded > state.succeeded {
				continue
			} else if recent {
				return failure
			}
		default:
			c.report(e, msgWaiting, cmp.Or(state.err, ErrPending))
		}
		if finished && ctx.Err() == nil {
			return &lookupError{e.host, state.err, failure}
		}
		if !state.await(ctx, retryInterval) {
			c.lookUp(e)
		}
	}
	if failure == nil {
		return fmt.Errorf("resolving %s: %w: %w", e.host, ErrPending, context.Cause(ctx))
	}
	return fmt.Errorf("%w: %w", &lookupError{e.host, cmp.Or(c.read(e).err, ErrPending), failure}, context.Cause(ctx))
}

// lookupError reports that a name has no fresh answer. It wraps neither of its errors: a refusal by
// the name server, or at the remembered address, must not pass for a refusal by the peer.
type lookupError struct {
	host               string
	lookup, remembered error
}

func (e *lookupError) Error() string {
	if e.remembered == nil {
		return fmt.Sprintf("resolving %s: %v", e.host, e.lookup)
	}
	return fmt.Sprintf("resolving %s: %v; at its last known address: %v", e.host, e.lookup, e.remembered)
}

// As lets callers find the *net.DNSError.
func (e *lookupError) As(target any) bool { return errors.As(e.lookup, target) }

// tryUntilReplaced calls try with the answer in state, and cancels it when DNS gives another one. The
// address of a deleted pod drops packets, and must not delay the connection to its successor.
func (c *Cache) tryUntilReplaced(ctx context.Context, e *entry, state entry, try attemptFunc) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tried := slices.Sorted(slices.Values(state.answer))
	watching.Go(func() {
		defer cancel()
		for now := state; ctx.Err() == nil && slices.Equal(tried, slices.Sorted(slices.Values(now.answer))); now = c.read(e) {
			if !now.await(ctx, retryInterval) && ctx.Err() == nil {
				c.lookUp(e)
			}
		}
	})
	return try(ctx, state.answer)
}

// attempt runs handshake on the connection that dial returns.
func attempt(ctx context.Context, dial func(context.Context) (net.Conn, error), handshake Handshake) error {
	c, err := dial(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return handshake(ctx, c)
}

// dialAny dials the first address, and the others when that has failed or taken fallbackDelay. If all
// fail, it returns the error of the first.
func (n Network) dialAny(ctx context.Context, addresses []string) (net.Conn, error) {
	if len(addresses) == 1 {
		return n.Dial(ctx, addresses[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first net.Conn
	var firstErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		if first, firstErr = n.Dial(ctx, addresses[0]); firstErr == nil {
			cancel()
		}
	}()
	select {
	case <-done:
	case <-time.After(fallbackDelay):
	}
	if ctx.Err() == nil {
		if other, err := n.dialAny(ctx, addresses[1:]); err == nil {
			cancel()
			if <-done; firstErr == nil {
				first.Close()
			}
			return other, nil
		}
	}
	<-done
	return first, firstErr
}
