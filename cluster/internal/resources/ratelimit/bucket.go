// Package ratelimit has token buckets, and the rate limits of callers.
package ratelimit

import (
	"sync"
	"time"
)

// Rate allows Count requests in each period Per, and Burst requests at once. All are positive.
type Rate struct {
	Count, Burst int
	Per          time.Duration
}

// Bucket is a token bucket. It does not store its rate, so it can outlive a policy. The zero value is
// full, and safe for concurrent use.
type Bucket struct {
	mu sync.Mutex
	// used is the number of tokens that were missing at the time updated.
	used    float64
	updated time.Time
	// second is the bucket of Limit.Second, or nil before its first use.
	second *Bucket
}

// Take takes a token and returns 0, or returns the time until there is one. It does not wait.
func (b *Bucket) Take(r Rate) (wait time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, interval, burst := time.Now(), float64(r.Per)/float64(r.Count), float64(r.Burst)
	b.used, b.updated = max(min(b.used, burst)-float64(now.Sub(b.updated))/interval, 0), now
	if b.used+1 > burst {
		wait = time.Duration((b.used + 1 - burst) * interval)
	}
	if wait == 0 {
		b.used++
	}
	return wait
}

// Refund returns a token that Take has taken.
func (b *Bucket) Refund() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used = max(b.used-1, 0)
}
