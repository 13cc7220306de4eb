package main

import (
	"slices"
	"sync/atomic"
	"time"
)

// steady returns a sticky client, which starts each call at the last node that responded. A lock
// makes many calls and should not wait for an unreachable node in each. The result shares its
// connections with c and need not be closed.
func (c *client) steady() *client {
	return &client{bases: c.bases, timeout: c.timeout, http: c.http, answered: new(atomic.Pointer[string])}
}

// within returns a copy of the sticky client c with the given timeout.
func (c *client) within(timeout time.Duration) *client {
	return &client{bases: c.order(), timeout: timeout, http: c.http, answered: c.answered}
}

// order returns the addresses, rotated to start at the last node that responded.
func (c *client) order() []string {
	last := c.answered.Load()
	if last == nil {
		return c.bases
	}
	n := slices.Index(c.bases, *last)
	return slices.Concat(c.bases[n:], c.bases[:n])
}
