package main

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"
)

// A node that is partitioned from its peers still accepts requests. It serves
// stale reads, and holds a write until its outcome is unknown, after which the
// write cannot be sent elsewhere. A command with several addresses therefore
// probes them first and starts at a node that reaches the quorum.

const (
	// probeDelay is how long a probe may take before the next node is probed too.
	probeDelay = 200 * time.Millisecond
	// optionalProbeTimeout bounds the probes of a command that also works without
	// a quorum.
	optionalProbeTimeout = time.Second
	// probeQuery is a cheap query. Its result does not matter.
	probeQuery = `{"path":"gstate-probe"}`
)

// probe returns the client with its addresses rotated to start at the first node
// that completes a linearizable read. A rejection counts as success, since a node
// checks a query's permissions after the read. On error it returns c unchanged.
// The result shares its connections with c.
func (c *client) probe(ctx context.Context, timeout time.Duration) (*client, error) {
	if len(c.bases) == 1 {
		return c, nil
	}
	r := request{method: http.MethodPost, path: "/v1/query", query: url.Values{"read": {readLinearizable}}, body: []byte(probeQuery)}
	first := c.hedge(ctx, r, time.Now().Add(timeout), min(probeDelay, timeout/time.Duration(len(c.bases))))
	if first.err != nil && !isDefinitive(first.err) {
		return c, first.err
	}
	rotated := *c
	rotated.bases = slices.Concat(c.bases[first.index:], c.bases[:first.index])
	return &rotated, nil
}

// preferQuorum returns a client that starts at a node that reaches the quorum, or
// c if none is found quickly.
func (c *client) preferQuorum(ctx context.Context) *client {
	timeout := min(optionalProbeTimeout, c.timeout/2)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	preferred, _ := c.probe(ctx, timeout)
	return preferred
}

// requireQuorum is like preferQuorum, but waits through an election, for up to the
// client's timeout, and fails if no node reaches the quorum.
func (c *client) requireQuorum(ctx context.Context) (*client, error) {
	deadline := time.Now().Add(c.timeout)
	preferred, err := c.probe(ctx, c.timeout)
	if _, rejected := errors.AsType[*problem](err); rejected || !time.Now().Before(deadline) {
		return preferred, err
	}
	// Any other failure may concern only the probe, as behind a proxy that filters
	// requests. If not, the command's own request reports it.
	return preferred, nil
}

// callConnected is like call, but probes the nodes first. The client's timeout
// covers both.
func (c *client) callConnected(ctx context.Context, r request) ([]byte, error) {
	if len(c.bases) == 1 {
		return c.call(ctx, r)
	}
	deadline := time.Now().Add(c.timeout)
	if !r.write {
		return c.preferQuorum(ctx).callAny(ctx, r, deadline)
	}
	preferred, err := c.requireQuorum(ctx)
	if err != nil {
		return nil, err
	}
	return preferred.callOnce(ctx, r, deadline)
}
