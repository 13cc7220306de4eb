// Package names connects to host names while DNS is slow or failing.
//
// Every dial looks its name up, and a lookup outlives the dial that started it. The last answer is
// remembered, and is dialed if the lookup fails or is overdue. A remembered address may belong to
// another machine by now, so a failure there says nothing about the peer.
package names

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// overdueAfter is how long a lookup may take before the remembered answer is dialed.
	overdueAfter = 200 * time.Millisecond
	// slowValidity is how long the answer of an overdue lookup counts as fresh. A caller whose timeout
	// is shorter than the lookups would otherwise never have a fresh answer.
	slowValidity = 5 * time.Second
	// shareTime is how long dials share a pending lookup. An older one may hang although DNS has recovered.
	shareTime = 2 * time.Second
	// lookupTimeout allows for a dead name server at each entry of a search list.
	lookupTimeout = time.Minute
	// warnInterval is the least time between two warnings about one name.
	warnInterval = time.Minute
	// maxNames bounds the cache. It is far above any cluster's size.
	maxNames = 1024
)

// Resolver is the optional method of a transport.Network.
type Resolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
}

// Cache runs the lookups of one node and remembers their answers. It is safe for concurrent use.
// A nil Cache treats no address as a name.
type Cache struct {
	resolver Resolver
	warn     func(message string, details ...any)
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup

	// mu guards entries and their fields, and orders the start of a goroutine with Close.
	mu      sync.Mutex
	entries map[string]*entry
}

// entry is the state of one name.
type entry struct {
	host string
	// answer is the last successful result, and err is the error of any later lookup.
	answer []string
	err    error
	// Lookups are numbered from 1. These are the newest to have started, finished and succeeded.
	started, finished, succeeded uint64
	// results counts the updates of answer and err. changed is closed at the next one.
	results uint64
	changed chan struct{}
	// startedAt is the start of the newest lookup, and busySince that of the first since all had finished.
	startedAt, busySince time.Time
	freshUntil, warnedAt time.Time
	// silentSince is the start of the first dial of a removed name since the last one that got a response, or zero.
	// dials counts the pending ones. dialTime is the duration of the last dial that got a response.
	silentSince time.Time
	dials       int
	dialTime    time.Duration
}

// notFound reports whether the latest lookup has found that the name does not exist.
func (e entry) notFound() bool {
	failure, ok := errors.AsType[*net.DNSError](e.err)
	return ok && failure.IsNotFound
}

func (e entry) pending() bool { return e.finished < e.started }

// recent reports whether the answer is within its slowValidity.
func (e entry) recent() bool { return e.err == nil && time.Now().Before(e.freshUntil) }

// NewCache returns a cache for the names of a network, or nil if that is no Resolver. The caller must close it.
func NewCache(network Sockets, warn func(message string, details ...any)) *Cache {
	resolver, ok := network.(Resolver)
	if !ok {
		return nil
	}
	c := &Cache{resolver: resolver, warn: warn, entries: make(map[string]*entry)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close cancels the pending lookups and dials, and waits for them. It is idempotent.
func (c *Cache) Close() {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.running.Wait()
}

// Refresh starts a lookup of each name among the addresses that has had none for maxAge, or has no
// answer. It does not block, and reports whether there are any names.
func (c *Cache) Refresh(maxAge time.Duration, addresses ...string) (named bool) {
	for _, address := range addresses {
		e := c.entryOf(address)
		if e == nil {
			continue
		}
		named = true
		if state := c.read(e); state.answer == nil || time.Since(state.startedAt) >= maxAge {
			c.lookUp(e)
		}
	}
	return named
}

// Await blocks until each name among the addresses has been looked up once, with any result, or ctx
// is done. It keeps a slow lookup from using up the timeout of a request that is not repeated.
func (c *Cache) Await(ctx context.Context, addresses ...string) {
	c.Refresh(0, addresses...)
	for _, address := range addresses {
		e := c.entryOf(address)
		if e == nil {
			continue
		}
		if state := c.read(e); state.results == 0 && !state.await(ctx, overdueAfter) {
			c.report(e, msgWaiting, ErrPending)
			state.await(ctx, lookupTimeout)
		}
	}
}

// Stale reports whether the latest lookup of the name in address has failed or is overdue, so that a
// dial uses the remembered answer.
func (c *Cache) Stale(address string) bool {
	e := c.entryOf(address)
	return e != nil && c.read(e).stale()
}

func (e entry) stale() bool {
	return e.err != nil || e.pending() && time.Since(e.busySince) >= overdueAfter && !e.recent()
}

// entryOf returns the entry for the name in address, or nil if address has no name.
func (c *Cache) entryOf(address string) *entry {
	host, _, err := net.SplitHostPort(address)
	if c == nil || err != nil || host == "" {
		return nil
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[host] == nil {
		if len(c.entries) == maxNames {
			oldest := slices.MinFunc(slices.Collect(maps.Values(c.entries)), func(a, b *entry) int { return a.startedAt.Compare(b.startedAt) })
			delete(c.entries, oldest.host)
		}
		c.entries[host] = &entry{host: host, changed: make(chan struct{})}
	}
	return c.entries[host]
}

// read returns a copy of e.
func (c *Cache) read(e *entry) entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *e
}

// await waits for a result that this copy lacks, for at most limit, and reports whether there is one.
func (e entry) await(ctx context.Context, limit time.Duration) bool {
	select {
	case <-e.changed:
		return true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return false
}

// lookUp starts a lookup unless one can be shared. It returns a copy of e from before the result.
func (c *Cache) lookUp(e *entry) entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.ctx.Err() != nil || e.pending() && now.Sub(e.startedAt) < shareTime {
		return *e
	}
	if !e.pending() {
		e.busySince = now
	}
	number := e.started + 1
	e.started, e.startedAt = number, now
	c.running.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, lookupTimeout)
		defer cancel()
		answer, err := c.resolver.LookupHost(ctx, e.host)
		if err == nil && len(answer) == 0 {
			err = &net.DNSError{Err: "no such host", Name: e.host, IsNotFound: true}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		e.record(number, time.Since(now), answer, err)
	})
	return *e
}

// record stores the result of a lookup, unless a newer lookup has overtaken it.
func (e *entry) record(number uint64, took time.Duration, answer []string, err error) {
	if err == nil && took > overdueAfter {
		e.freshUntil = time.Now().Add(slowValidity)
	}
	switch {
	case err == nil && number > e.succeeded:
		e.answer, e.err, e.succeeded = slices.Clone(answer), nil, number
		e.silentSince = time.Time{}
	case err != nil && number > e.finished:
		e.err = err
	default:
		return
	}
	e.finished = max(e.finished, number)
	e.results++
	close(e.changed)
	e.changed = make(chan struct{})
}

const (
	msgWaiting    = "waiting for DNS to resolve a peer's name"
	msgRemembered = "DNS is slow or failing; dialing the peer's last known address"
)

// report logs a warning about a name, at most once in warnInterval.
func (c *Cache) report(e *entry, message string, cause error) {
	c.mu.Lock()
	due := time.Since(e.warnedAt) >= warnInterval && c.ctx.Err() == nil
	if due {
		e.warnedAt = time.Now()
	}
	c.mu.Unlock()
	if due {
		c.warn(message, "name", e.host, "error", cause)
	}
}
