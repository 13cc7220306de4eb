package disasters

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// plainLock is the lock that no revert or data write touches.
var plainLock = tree.Path{"locks", "plain"}

// acquisition returns a keyed request for a lock.
func (d *disasters) acquisition(lock tree.Path, ttl, wait time.Duration) *keyedWrite {
	return d.withKey(func(int) client.Message {
		return message(http.MethodPost, "/v1/lock/acquire", fmt.Sprintf(`{"path":%q,"ttl":%q,"wait":%q}`, lock, ttl, wait))
	})
}

func release(grant response) client.Message {
	return message(http.MethodPost, "/v1/lock/release", fmt.Sprintf(`{"entry":%q,"token":%d}`, grant.Entry, grant.Token))
}

// httpHold is a lock that a client has acquired through the HTTP routes.
type httpHold struct {
	*ownership.Hold
	lock  tree.Path
	grant response
	// expiry calls end when the holder must assume that the lease has run out.
	expiry *time.Timer
	end    context.CancelFunc
}

// acquire tries to take a lock, and repeats the request on other nodes while its outcome is open. It
// returns nil if it fails. As the manual requires, the TTL counts from when the request was sent.
func (d *disasters) acquire(c *world.Client, id string, lock tree.Path) *httpHold {
	w := d.acquisition(lock, ownership.TTL, c.UpTo(ownership.TTL/3).Truncate(100*time.Millisecond))
	for try, m := 0, w.Message; try < 4; try, m, id = try+1, w.repetition(), c.AnyID() {
		var protected context.Context
		d.update(func() {
			if protected = d.mu.documentLocks.ctx; lock.Equal(plainLock) {
				protected = d.mu.plainLocks.ctx
			}
		})
		sent, r := c.Clock(), d.send(c, id, m)
		if r.open() {
			continue
		} else if !r.ok() {
			return nil
		}
		if r.Token <= w.since {
			c.Violate(ownership.TokensRise, "%v was granted with token %d; want more than revision %d, which preceded the request", lock, r.Token, w.since)
		}
		ctx, end := context.WithCancel(protected)
		left := sent + ownership.TTL - c.Clock()
		if left <= 0 {
			end()
		}
		h := d.locks.Add(c, &ownership.Hold{Resource: "lock " + lock.String(), Token: r.Token, Ctx: ctx})
		return &httpHold{h, lock, r, time.AfterFunc(left, end), end}
	}
	return nil
}

// useLock takes a lock and writes under it. Some holders refresh the lease, and some stall until it has run out.
func (d *disasters) useLock(c *world.Client, id string) {
	lock := plainLock
	if c.Random.IntN(3) > 0 {
		lock = documentPath(c).Child(lockKey)
	}
	h := d.acquire(c, id, lock)
	if h == nil {
		return
	}
	defer h.expiry.Stop()
	for range 1 + c.Random.IntN(3) {
		d.writeFenced(c, h)
		switch c.Random.IntN(12) {
		case 0:
			time.Sleep(ownership.TTL + c.UpTo(ownership.TTL/2))
			d.writeFenced(c, h)
		case 1, 2:
			d.refresh(c, h)
		case 3, 4, 5:
			d.revert(c, c.AnyID())
		default:
			time.Sleep(c.UpTo(60 * time.Millisecond))
		}
	}
	h.end()
	if d.send(c, c.AnyID(), release(h.grant)).ok() && c.Random.IntN(4) == 0 {
		h.Gone.Store(true)
		d.writeFenced(c, h)
	}
}

// checkKept reports a request under a hold that was rejected although the holder may still rely on its lock.
func (h *httpHold) checkKept(c *world.Client, request string, r response) {
	if !r.ok() && !r.open() && !h.Ended() {
		c.Violate("a holder keeps its lock for the TTL", "%s is held by %v, but %s returned %v; want 200", h.Resource, h, request, r)
	}
}

func (d *disasters) refresh(c *world.Client, h *httpHold) {
	sent, body := c.Clock(), fmt.Sprintf(`{"entry":%q,"token":%d,"ttl":%q}`, h.grant.Entry, h.Token, ownership.TTL)
	r := d.send(c, c.AnyID(), message(http.MethodPost, "/v1/lock/refresh", body))
	if h.checkKept(c, "a refresh", r); r.ok() && !h.Ended() {
		h.expiry.Reset(sent + ownership.TTL - c.Clock())
	}
}

// fencedWrite is an acknowledged write under a lock.
type fencedWrite struct {
	*httpHold
	revision uint64
}

func (d *disasters) writeFenced(c *world.Client, h *httpHold) {
	late, fence := h.Gone.Load(), fmt.Sprint(h.grant.Entry, ":", h.Token)
	r := d.send(c, c.AnyID(), message(http.MethodPut, "/v1/state/guarded", fmt.Sprint(c.Now()), "if-held", fence))
	if h.checkKept(c, "a fenced write", r); !r.ok() {
		return
	}
	if late {
		c.Violate(ownership.FencesHold, "a write under %s (%v) was applied although the hold had ended when it was sent; want a rejection", h.Resource, h)
	}
	d.update(func() { d.mu.fenced = append(d.mu.fenced, fencedWrite{h, r.Revision}) })
}

// checkFenced requires that the writer's entry was the oldest of its lock at the revision of each fenced write.
func (d *disasters) checkFenced() (findings []string) {
	for _, w := range d.mu.fenced {
		var holder string
		var token uint64
		if t := d.treeAt(w.revision); t != nil {
			queue, _ := t.Get(w.lock)
			for key, entry := range queue.Children() {
				if isEntry(key) && (holder == "" || entry.Created() < token) {
					holder, token = w.lock.Child(key).String(), entry.Created()
				}
			}
		}
		if holder != w.grant.Entry || token != w.Token {
			findings = append(findings, world.Violation(ownership.FencesHold, "%v wrote under %s at revision %d, where the holder is %q with token %d; want a rejection", w.Hold, w.Resource, w.revision, holder, token))
		}
	}
	return findings
}

// longTTL outlasts the run, so that an entry that is left behind blocks its lock.
const longTTL = 10 * time.Minute

// mustAcquire takes a lock without faults.
func (d *disasters) mustAcquire(c *world.Client, lock tree.Path, wait time.Duration, guarantee string) (grant response, ok bool) {
	if grant = d.sendWithin(c, c.AnyID(), d.acquisition(lock, longTTL, wait).Message, wait+calmTimeout); !grant.ok() {
		c.Violate(guarantee, "acquiring %v returned %v; want a grant", lock, grant)
	}
	return grant, grant.ok()
}

// raceTryLocks releases a lock while a keyed request tries to take it. A request that is rejected must hold nothing.
func (d *disasters) raceTryLocks(c *world.Client) {
	lock := tree.Path{"locks", "raced"}
	for range 12 {
		holder, ok := d.mustAcquire(c, lock, 0, "a rejected lock request holds nothing")
		if !ok {
			return
		}
		var releasing sync.WaitGroup
		delay, id := c.UpTo(30*time.Millisecond), c.AnyID()
		releasing.Go(func() {
			time.Sleep(delay)
			d.sendWithin(c, id, release(holder), calmTimeout)
		})
		tried := d.sendWithin(c, c.AnyID(), d.acquisition(lock, longTTL, 0).Message, calmTimeout)
		if releasing.Wait(); tried.ok() {
			d.sendWithin(c, id, release(tried), calmTimeout)
		} else if tried.Code != api.CodeLocked {
			c.Violate(ownership.LocksProgress, "trying %v returned %v; want a grant or the code locked", lock, tried)
		}
	}
}

// abandonWait lets a keyed waiter disconnect for good. The next client must get the lock after the holder.
func (d *disasters) abandonWait(c *world.Client) {
	lock := tree.Path{"locks", "abandoned"}
	holder, ok := d.mustAcquire(c, lock, 0, ownership.LocksProgress)
	if !ok {
		return
	}
	d.sendWithin(c, c.AnyID(), d.acquisition(lock, longTTL, 3*time.Second).Message, 500*time.Millisecond)
	time.Sleep(8 * time.Second)
	d.sendWithin(c, c.AnyID(), release(holder), calmTimeout)
	d.mustAcquire(c, lock, time.Second, "a waiter that has disconnected does not get the lock")
}
