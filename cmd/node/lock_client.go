package main

import (
	"slices"
	"sync/atomic"
	"time"
)

// sticky returns a sticky client, which starts each call at the last node that responded. A lock
// makes many calls and should not wait for an unreachable node in each. The result shares its
// connections with c and need not be closed.
func (c *client) sticky() *client {
	return &client{bases: c.bases, timeout: c.timeout, http: c.http, lastResponder: new(atomic.Pointer[string])}
}

// withCallTimeout returns a copy of the sticky client c with the given timeout.
func (c *client) withCallTimeout(timeout time.Duration) *client {
	return &client{bases: c.order(), timeout: timeout, http: c.http, lastResponder: c.lastResponder}
}

// order returns the addresses, rotated to start at the last node that responded.
func (c *client) order() []string {
	last := c.lastResponder.Load()
	if last == nil {
		return c.bases
	}
	n := slices.Index(c.bases, *last)
	return slices.Concat(c.bases[n:], c.bases[:n])
}
