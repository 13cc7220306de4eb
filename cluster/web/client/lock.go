package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	"example.com/gstate/cluster/internal/httpapi/lockqueue"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Lock is an acquired lock. The cluster releases it no earlier than TTL after the last refresh was
// sent. Call [Client.Refresh] three times per TTL, and stop the protected work well before the TTL
// ends if that fails; [Client.Hold] does both. Fence writes with [IfHeld] or [Held], given Entry and Token.
type Lock struct {
	// Entry is the holder's item in the lock's queue, and Token the revision that created it.
	Entry tree.Path
	Token uint64
	TTL   time.Duration
	// Start is the time from which the first TTL counts. It is less than half a TTL ago
	// when [Client.Acquire] returns.
	Start time.Time
}

// Acquire waits in turn for the lock at path, which is the same lock as a recipe.Mutex or a
// recipe.Election there. value describes the holder to [Client.Holder]. ttl is at least 1 s.
//
// Unlike other calls, Acquire is bounded only by ctx and [MaxWait]. It keeps its place while
// nodes fail, unless none works for longer than both ttl and the client's timeout. If it
// loses its place, it joins the queue again. After an error it has left the queue, or its
// entry expires within ttl.
func (c *Client) Acquire(ctx context.Context, path tree.Path, ttl time.Duration, value any, options ...Option) (Lock, error) {
	r := request{caller: "Acquire", method: http.MethodPost, path: api.LockRoot + "/acquire"}.with(options)
	r.checkPath(path)
	converted, err := tree.ValueOf(value)
	if raw, ok := value.(json.RawMessage); ok {
		converted, err = tree.ParseJSON(raw)
	}
	if err == nil && (len(path) == 0 || ttl < lockqueue.MinTTL) {
		err = fmt.Errorf("a lock needs a path other than the root, and a TTL of at least %v", lockqueue.MinTTL)
	}
	if err != nil {
		return Lock{}, argumentError(err)
	}
	if err := c.prepare(ctx, r, true); err != nil {
		return Lock{}, err
	}
	for began := time.Now(); ; {
		w := lockqueue.Waiter{Entry: path.Child(rand.Text()), TTL: ttl, Value: converted}
		start, err := c.awaitTurn(ctx, r, &w, began)
		switch {
		case err == nil:
			return Lock{Entry: w.Entry, Token: w.Token, TTL: ttl, Start: start}, nil
		case !errors.Is(err, ErrNotFound):
			_, _ = c.WithTimeout(min(hedgeDelay, c.timeout)).Transact(context.WithoutCancel(ctx), Transaction{Then: []Op{Delete(w.Entry)}}, Idempotent(), AllowStale())
			return Lock{}, err
		case r.onRejoin != nil:
			r.onRejoin()
		}
		ctxutil.Sleep(ctx, jittered(retryDelay))
	}
}

// awaitTurn repeats the request r until w holds the lock, and returns when the last request was sent.
// Each request refreshes the entry, and none waits long, so that a failed node does not cost the place.
func (c *Client) awaitTurn(ctx context.Context, r request, w *lockqueue.Waiter, began time.Time) (time.Time, error) {
	for giveUp := time.Now().Add(c.timeout); ; {
		sent, left := time.Now(), time.Duration(math.MaxInt64)
		if r.maxWait != nil {
			left = max(*r.maxWait-sent.Sub(began), 0)
		}
		if w.Token != 0 { // the first request only learns the token
			r.hold = min(w.TTL/lockqueue.RefreshesPerTTL, api.MaxTimeout/2, left)
		}
		last := r.hold == left
		token, err := c.acquireOnce(ctx, r, *w)
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeLocked && !last {
			w.Token, giveUp = p.Revision, time.Now().Add(max(w.TTL, c.timeout))
			continue
		}
		if lacksDescriptors(err) && r.hold > 0 {
			if !ctxutil.Sleep(ctx, min(pollDelay(), r.hold-time.Since(sent))) {
				return sent, fmt.Errorf("%w: %w", err, context.Cause(ctx))
			}
			giveUp = time.Now().Add(max(w.TTL, c.timeout))
			continue
		}
		if err == nil {
			if w.Token = token; time.Since(sent) < w.TTL/2 {
				return sent, nil
			}
			err = fmt.Errorf("%w: the nodes take more than half the TTL of %v to respond", ErrTimeout, w.TTL)
		}
		queued := errors.Is(err, ErrResponseLost) || errors.Is(err, ErrOutcomeUnknown) || w.Token != 0 && !IsDefinitive(err)
		overdue := last && time.Since(began)-*r.maxWait > c.timeout
		if !queued || overdue || time.Until(giveUp) < retryDelay || !ctxutil.Sleep(ctx, jittered(retryDelay)) {
			return sent, err
		}
	}
}

// acquireOnce refreshes or creates the entry, and waits for its turn for at most r.hold.
func (c *Client) acquireOnce(ctx context.Context, r request, w lockqueue.Waiter) (token uint64, err error) {
	body := map[string]any{"entry": keys(w.Entry), "token": w.Token, "ttl": w.TTL.String(), "value": value{w.Value}, "wait": r.hold.String()}
	if r.body, err = json.Marshal(body); err != nil {
		return 0, argumentError(err)
	}
	deadline := time.Now().Add(min(r.hold+c.timeout, api.MaxTimeout))
	response, err := c.finish(r, c.hedge(ctx, r, deadline, min(hedgeDelay, w.TTL/6)))
	var lock api.Lock
	if err == nil {
		err = unmarshal(response, &lock)
	}
	return lock.Token, err
}

// Refresh restarts the lock's TTL. It returns [ErrNotFound] or [ErrConflict] if the lock is lost.
func (c *Client) Refresh(ctx context.Context, lock Lock, options ...Option) error {
	body := map[string]any{"entry": keys(lock.Entry), "token": lock.Token, "ttl": lock.TTL.String()}
	return c.changeLock(ctx, "/refresh", body, append([]Option{Idempotent()}, options...))
}

// Release releases the lock. It returns [ErrNotFound] or [ErrConflict] if the lock was already lost.
func (c *Client) Release(ctx context.Context, lock Lock, options ...Option) error {
	return c.changeLock(ctx, "/release", map[string]any{"entry": keys(lock.Entry), "token": lock.Token}, options)
}

func (c *Client) changeLock(ctx context.Context, route string, body any, options []Option) error {
	_, err := decode[api.WriteResult](ctx, c, request{method: http.MethodPost, path: api.LockRoot + route, write: true}.with(options), body)
	return err
}

// Holder returns the entry that holds the lock at path, which in an election is the leader, or
// [ErrNotFound].
func (c *Client) Holder(ctx context.Context, path tree.Path, options ...Option) (api.Lock, error) {
	r := request{caller: "Holder", method: http.MethodGet, path: api.LockRoot}.with(options).at(path)
	return decode[api.Lock](ctx, c, r, nil)
}
