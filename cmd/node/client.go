package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// dialTimeout allows for one lost packet. It is far below the default --timeout, so an
	// unresponsive address leaves time for the next one.
	dialTimeout = 2 * time.Second

	// responseGrace is how much longer the client waits than the node. The node's timeout response
	// says more about a write than an abandoned connection does.
	responseGrace = time.Second

	// maxResponseBytes limits one response or stream event. It fits a large tree but bounds memory
	// use.
	maxResponseBytes = 1 << 30
)

// client is an HTTP client for the nodes of a cluster. It is safe for concurrent use.
type client struct {
	// bases are the node URLs in the order to try, without trailing slashes. It is never empty.
	bases []string
	// timeout bounds a call across all addresses, and the time to open a stream.
	timeout time.Duration
	// http pools connections until close is called.
	http *http.Client
	// lastResponder, if not nil, records the last node that responded successfully.
	lastResponder *atomic.Pointer[string]
	// streaming, if not nil, records the node whose stream is open. It holds nil between streams.
	streaming *atomic.Pointer[string]
}

// newClient returns a client for addresses, each a URL or host:port. It does not dial. The caller
// must close the client.
func newClient(addresses []string, timeout time.Duration, own credentials) (*client, error) {
	c := &client{timeout: timeout, http: newHTTPClient(own)}
	for _, address := range addresses {
		base, err := baseURL(address, own.scheme())
		if err != nil {
			return nil, err
		}
		c.bases = append(c.bases, base)
	}
	if len(c.bases) == 0 {
		return nil, errors.New("at least one node address is required")
	}
	return c, nil
}

// newHTTPClient returns an http.Client that sends each request at most once: it does not follow
// redirects, and net/http retries only requests that it could not send. Proxy settings in the
// environment are ignored, because the addresses name the nodes directly.
func newHTTPClient(own credentials) *http.Client {
	transport := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSHandshakeTimeout: dialTimeout,
		TLSClientConfig:     own.tls,
	}
	client := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     transport,
	}
	if own.token != "" {
		client.Transport = bearer{transport, own.token}
	}
	return client
}

// baseURL converts a node address to a URL without a trailing slash, using scheme if the address
// has none. It keeps the path, because nodes may be served under a prefix.
func baseURL(address, scheme string) (string, error) {
	if !strings.Contains(address, "://") {
		address = scheme + "://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("%q is not a valid node address: want http://host:port", address)
	}
	return strings.TrimRight(u.Scheme+"://"+u.Host+u.EscapedPath(), "/"), nil
}

// close closes idle connections.
func (c *client) close() { c.http.CloseIdleConnections() }

// request is an HTTP request that is not tied to a node. Sending does not modify it, so it can be
// retried on another node.
type request struct {
	method string
	// path is percent-encoded and begins with a slash.
	path string
	// query holds the URL parameters other than the timeout. It may be nil.
	query url.Values
	// header holds the headers other than Content-Type. It may be nil.
	header http.Header
	// body is JSON, or empty.
	body []byte
	// file, if not nil, supplies size bytes to send instead of body.
	file io.Reader
	size int64
	// write marks a request that is not idempotent. It is never resent once it may have arrived.
	write bool
}

// call sends r and returns the response body. It tries the next address if r certainly did not
// arrive or, for a read, if the node is slow or cannot serve it. It waits until ctx is done, for at
// most the client's timeout plus responseGrace. The error is a *problem from a node, a *lostError, or
// an *unreachableError if every address failed.
func (c *client) call(ctx context.Context, r request) ([]byte, error) {
	deadline := time.Now().Add(c.timeout)
	if r.write {
		return c.callOnce(ctx, r, deadline)
	}
	return c.callAny(ctx, r, deadline)
}

// callOnce tries the addresses in order until r may have arrived at one. Each attempt gets all the
// remaining time.
func (c *client) callOnce(ctx context.Context, r request, deadline time.Time) ([]byte, error) {
	return c.tryUntilSent(ctx, func(base string) ([]byte, error) { return c.callNode(ctx, base, r, time.Until(deadline)) })
}

// tryUntilSent calls try for each address in order, until the request may have arrived.
func (c *client) tryUntilSent(ctx context.Context, try func(base string) ([]byte, error)) ([]byte, error) {
	failed := &unreachableError{}
	for _, base := range c.bases {
		body, err := try(base)
		if err == nil {
			return body, nil
		}
		failed.attempts = append(failed.attempts, err)
		if _, notSent := errors.AsType[*dialError](err); !notSent || ctx.Err() != nil {
			return nil, err
		}
	}
	return nil, failed.mostInformative()
}

// callNode sends r to one node, which may take up to budget, and returns the body of a successful
// response. It returns the same errors as call.
func (c *client) callNode(ctx context.Context, base string, r request, budget time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, budget+responseGrace)
	defer cancel()
	r.query = withTimeout(r.query, budget)
	response, err := c.send(ctx, base, r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	switch {
	case err != nil:
		return nil, &lostError{base: base, write: r.write, err: err}
	case len(body) > maxResponseBytes:
		return nil, fmt.Errorf("response from %s is larger than %d bytes", base, maxResponseBytes)
	case response.StatusCode >= http.StatusMultipleChoices:
		return nil, readProblem(base, r, response, body)
	}
	// A success response from something other than a node, such as a proxy's login page, leaves the
	// outcome of a write unknown.
	if _, err := parseResponse(body); err != nil && r.write {
		return nil, &lostError{base: base, write: true, err: err}
	}
	if c.lastResponder != nil {
		c.lastResponder.Store(&base)
	}
	return body, nil
}

// send sends r and waits for the response headers. The error is a *dialError if no part of the
// request left this process, and otherwise a *lostError. The caller must close the body.
func (c *client) send(ctx context.Context, base string, r request) (*http.Response, error) {
	// connected is set, possibly by a net/http goroutine, once the request may have been sent.
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	out, err := r.httpRequest(ctx, base)
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(out)
	switch {
	case err == nil:
		return response, nil
	case connected.Load():
		return nil, &lostError{base: base, write: r.write, err: err}
	}
	return nil, &dialError{base: base, err: err}
}

// httpRequest returns the HTTP request for one node.
func (r request) httpRequest(ctx context.Context, base string) (*http.Request, error) {
	target := base + r.path
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	var body io.Reader = bytes.NewReader(r.body)
	if r.file != nil {
		body = r.file
	}
	out, err := http.NewRequestWithContext(ctx, r.method, target, body)
	if err != nil {
		return nil, err
	}
	if r.file != nil {
		out.ContentLength = r.size
	}
	for name, values := range r.header {
		out.Header[name] = slices.Clone(values)
	}
	if len(r.body) > 0 {
		out.Header.Set("Content-Type", "application/json")
	}
	return out, nil
}

// withTimeout returns a copy of query with a timeout parameter. The timeout is rounded to
// milliseconds and is at least 1 ms, because nodes reject zero.
func withTimeout(query url.Values, budget time.Duration) url.Values {
	extended := url.Values{"timeout": {max(budget, time.Millisecond).Round(time.Millisecond).String()}}
	for name, values := range query {
		extended[name] = values
	}
	return extended
}
