package names

import (
	"context"
	"errors"
	"net"
	"time"
)

// A name that no longer exists usually belongs to a deleted pod, whose address drops packets. Each poll of all
// members would wait its whole timeout for that address. But a faulty name server gives the same answer for
// a running peer. So the address is still dialed, and callers only stop waiting for it once it has been silent.
const (
	// silentAfter is how long such an address may be silent, beyond twice the time of its last response.
	silentAfter = 200 * time.Millisecond
	// removedDialTimeout limits a dial that has outlived its caller.
	removedDialTimeout = 2 * time.Second
)

var errSilent = errors.New("no response")

// Removed reports whether the name in address had an answer, and no longer exists.
func (c *Cache) Removed(address string) bool {
	e := c.entryOf(address)
	if e == nil {
		return false
	}
	state := c.read(e)
	return state.answer != nil && state.notFound()
}

// dialName connects to one of the addresses of e.
func (n Network) dialName(ctx context.Context, e *entry, addresses []string) (net.Conn, error) {
	dial := func(ctx context.Context) (net.Conn, error) {
		began := time.Now()
		conn, err := n.dialAny(ctx, addresses)
		// A quick failure delays nobody, and is how a machine responds while the peer restarts.
		if took := time.Since(began); err == nil || took < silentAfter && ctx.Err() == nil {
			n.Cache.mu.Lock()
			defer n.Cache.mu.Unlock()
			e.silentSince, e.dialTime = time.Time{}, took
		}
		return conn, err
	}
	if !n.Cache.read(e).notFound() {
		return dial(ctx)
	}
	return n.Cache.dialUntilSilent(ctx, e, dial)
}

// dialUntilSilent returns the result of dial, or errSilent. The dial then continues, so that a late
// response makes the next caller wait again.
func (c *Cache) dialUntilSilent(ctx context.Context, e *entry, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	results, abandoned := make(chan result), make(chan struct{})
	defer close(abandoned)
	c.mu.Lock()
	if e.silentSince.IsZero() {
		e.silentSince = time.Now()
	}
	wait := silentAfter + 2*e.dialTime - time.Since(e.silentSince)
	if c.ctx.Err() == nil && (wait > 0 || e.dials == 0) {
		e.dials++
		c.running.Go(func() {
			ctx, cancel := context.WithTimeout(c.ctx, removedDialTimeout)
			defer cancel()
			conn, err := dial(ctx)
			c.mu.Lock()
			e.dials--
			c.mu.Unlock()
			select {
			case results <- result{conn, err}:
			case <-abandoned:
				if err == nil {
					conn.Close()
				}
			}
		})
	}
	c.mu.Unlock()
	select {
	case r := <-results:
		return r.conn, r.err
	case <-time.After(wait):
		return nil, errSilent
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
