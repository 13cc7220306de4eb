package mirror

import (
	"context"
	"errors"
	"time"
)

const (
	// discoveryWait is how long a call of FollowerOptions.Addresses may hold up the search for a member.
	discoveryWait = 250 * time.Millisecond
	// discoveryValidity is how long the result of a slower call serves later searches.
	discoveryValidity = 5 * time.Second
)

var errDiscovering = errors.New("waiting for DNS or Config.Discover to return the members' addresses")

// discovery is one call of FollowerOptions.Addresses. found, err and ended are set before done is closed.
type discovery struct {
	began, ended time.Time
	done         chan struct{}
	found        []string
	err          error
}

// discover returns the configured addresses. They may come from DNS, which must not keep a running
// mirror from the members that it knows, so a slow call continues in the background.
func (f *Follower) discover(ctx context.Context) ([]string, error) {
	if len(f.State().Members) == 0 {
		return f.Addresses(ctx)
	}
	if f.discovery == nil || f.discovery.expired() {
		d := &discovery{began: time.Now(), done: make(chan struct{})}
		f.discovery = d
		f.Tasks.Go(func(ctx context.Context) {
			defer close(d.done)
			d.found, d.err = f.Addresses(ctx)
			d.ended = time.Now()
		})
	}
	select {
	case <-f.discovery.done:
		return f.discovery.found, f.discovery.err
	case <-time.After(discoveryWait):
		return nil, errDiscovering
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// expired reports whether the next search needs a new call.
func (d *discovery) expired() bool {
	select {
	case <-d.done:
		return d.ended.Sub(d.began) < discoveryWait || time.Since(d.ended) > discoveryValidity
	default:
		return false
	}
}
