package history

import (
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
)

const (
	// cacheTime is how long a segment stays after its last use. While a job waits for memory, it stays only
	// for sweepInterval, which is how often the cache applies its limits.
	cacheTime, sweepInterval = 5 * time.Second, 50 * time.Millisecond
	// The cache takes 1/cacheShare of what other kinds of work leave of the account, up to maxCacheBytes.
	cacheShare, maxCacheBytes = 4, 64 << 20
	// maxCached bounds the time of a search.
	maxCached = 1024
	// scansPerIndex is about the number of scans of a segment that cost as much as indexing it.
	scansPerIndex = 12
)

// cache keeps the segments that readers have loaded or fetched lately. A full cache admits nothing:
// readers pass the segments in the same order, so each segment would evict one that the next reader needs sooner.
type cache struct {
	// account pays for the segments. If it is nil, the cache keeps nothing.
	account *account.Account

	mu      sync.Mutex
	entries []*cacheEntry // in the order of admission
	bytes   int64
	// job holds bytes. It is nil unless a sweep is scheduled.
	job *account.Job
}

type cacheEntry struct {
	*segment
	bytes int64
	used  time.Time
	scans int
	index *pathIndex
}

func cacheLimit(stats account.Stats) int64 {
	others := stats.Used.Total() - stats.Used[account.History]
	return min(max(stats.Capacity-others, 0)/cacheShare, maxCacheBytes)
}

// hasRoom reports whether the cache would admit a segment of the given size.
func (c *cache) hasRoom(bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasRoomLocked(bytes)
}

func (c *cache) hasRoomLocked(bytes int64) bool {
	return c.account != nil && len(c.entries) < maxCached && c.bytes+bytes <= cacheLimit(c.account.Stats())
}

// find returns a segment that has a change and does not begin before revision oldest, or nil.
func (c *cache) find(revision, oldest uint64) *segment {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if e.has(revision) && e.after >= oldest {
			e.used = time.Now()
			return e.segment
		}
	}
	return nil
}

// add keeps seg if there is room. It charges seg without waiting, because the caller is about to release it.
func (c *cache) add(seg *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(func(e *cacheEntry) bool { return e.after == seg.after }) // an open segment grows
	if !c.hasRoomLocked(seg.memory()) {
		return
	}
	if c.job == nil {
		c.job = c.account.BeginCache()
		c.job.OnShed(func(error) { time.AfterFunc(0, c.clear) })
		time.AfterFunc(sweepInterval, c.sweep)
	}
	e := &cacheEntry{segment: seg, used: time.Now()}
	c.entries = append(c.entries, e)
	c.charge(e, seg.memory())
}

// charge adds to the memory of an entry. mu must be held.
func (c *cache) charge(e *cacheEntry, bytes int64) {
	e.bytes, c.bytes = e.bytes+bytes, c.bytes+bytes
	c.job.Charge(account.History, bytes)
}

// drop removes the entries that match, beginning with the last. mu must be held.
func (c *cache) drop(match func(*cacheEntry) bool) {
	for i, e := range slices.Backward(c.entries) {
		if match(e) {
			c.entries, c.bytes = slices.Delete(c.entries, i, i+1), c.bytes-e.bytes
			c.job.Release(account.History, e.bytes)
		}
	}
}

// clear empties the cache after the account has shed its job, and lets the account do that again.
func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(func(*cacheEntry) bool { return true })
	c.job.OnShed(func(error) { time.AfterFunc(0, c.clear) })
}

// sweep applies the limits, and schedules itself again until the cache is empty.
func (c *cache) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	stats, idle := c.account.Stats(), cacheTime
	if stats.Waiting > 0 {
		idle = sweepInterval
	}
	c.drop(func(e *cacheEntry) bool { return time.Since(e.used) >= idle })
	c.drop(func(*cacheEntry) bool { return c.bytes > cacheLimit(stats) })
	if len(c.entries) > 0 {
		time.AfterFunc(sweepInterval, c.sweep)
		return
	}
	c.job.End()
	c.job = nil
}

// indexForScan counts a scan of seg, and returns its index or nil. Only a cached segment of small
// changes gets an index, once it has been scanned often.
func (c *cache) indexForScan(seg *segment) *pathIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.entries, func(e *cacheEntry) bool { return e.segment == seg })
	if i < 0 || len(seg.body) > bufferBytes {
		return nil
	}
	e := c.entries[i]
	if e.scans++; e.scans == scansPerIndex {
		if index := newPathIndex(*seg); index != nil && c.hasRoomLocked(index.memory()) {
			e.index = index
			c.charge(e, index.memory())
		}
	}
	return e.index
}
