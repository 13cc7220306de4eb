package lease

import (
	"context"
	"time"
)

const (
	// RenewalsPerTTL is how many times per TTL a lease is renewed.
	RenewalsPerTTL = 3
	// RetriesPerTTL sets the pause after a failed renewal, which is TTL / RetriesPerTTL.
	RetriesPerTTL = 20
	// slotsPerRenewal is the number of instants per interval at which leases are renewed. A single one would
	// renew all leases in one burst, including those that were granted a moment ago.
	slotsPerRenewal = 4
)

// Keep renews a lease until ctx is done or stop, which may be nil, is closed. sent is when the request that
// granted the lease was sent. Keep retries after any error, so renew must cancel ctx if the lease is lost.
//
// Intervals count from the request, as a Deadline does, so a slow response does not delay the next renewal.
// Leases with the same TTL are renewed at the same instants, which lets a node batch them in few log entries.
func Keep(ctx context.Context, stop <-chan struct{}, ttl time.Duration, sent time.Time, renew func(context.Context) error) {
	timer := time.NewTimer(time.Until(nextRenewal(ttl, sent)))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
		case <-stop:
			return
		}
		if ctx.Err() != nil {
			return
		}
		if sent = time.Now(); renew(ctx) == nil {
			timer.Reset(time.Until(nextRenewal(ttl, sent)))
		} else {
			timer.Reset(ttl / RetriesPerTTL)
		}
	}
}

// nextRenewal returns the last slot that is at most one interval after sent. The wall clock places the slots,
// so holders need no shared state. The result keeps the monotonic time of sent, so a clock jump cannot delay it.
func nextRenewal(ttl time.Duration, sent time.Time) time.Time {
	slot := ttl / (RenewalsPerTTL * slotsPerRenewal)
	return sent.Add(slotsPerRenewal*slot - sent.Sub(sent.Truncate(slot)))
}
