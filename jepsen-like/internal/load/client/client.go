package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"time"
)

const (
	// callTimeout limits one operation. It is longer than an election, so that a write usually
	// survives one.
	callTimeout = 2 * time.Second
	// nodeTimeout is the timeout sent to the node. It is below callTimeout, so that the node can
	// report its failure.
	nodeTimeout = 1500 * time.Millisecond
	// statusTimeout limits a status request. A paused node does not respond, and the nemesis polls
	// all nodes every second.
	statusTimeout = 200 * time.Millisecond
	// dialTimeout limits connecting, which takes microseconds on one machine unless the listener's
	// queue is full.
	dialTimeout = 500 * time.Millisecond
	// idleConnections is the number of connections kept per node. With fewer than there are
	// clients, each operation would open its own and exhaust the machine's ports.
	idleConnections = 64
)

// ErrUnexpected is matched by the error for an unexpected response. The error's text has the status
// and the start of the body.
var ErrUnexpected = errors.New("unexpected response")

// Client sends requests to the nodes of one cluster. It is safe for concurrent use. Create one with
// New.
type Client struct {
	addresses map[string]string
	http      *http.Client
}

// New returns a client for the given base URLs, by node ID, and takes ownership of the map.
//
// The transport must never send a write twice. An http.Transport qualifies: it retries only a GET
// on a dead connection, and a request of which nothing was written.
func New(addresses map[string]string, transport http.RoundTripper) *Client {
	// Following a redirect would send a write again.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{addresses: addresses, http: &http.Client{Transport: transport, CheckRedirect: stay}}
}

// Transport returns the transport for real nodes. It uses no proxy.
func Transport() *http.Transport {
	return &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		MaxIdleConnsPerHost: idleConnections,
		DisableCompression:  true,
	}
}

// send is Send for a request with a JSON body, or none.
func (c *Client) send(ctx context.Context, method, node, path string, query url.Values, body []byte) (int, []byte, error) {
	return c.Send(ctx, node, jsonMessage(method, path, query, body))
}

// jsonMessage returns a message with a JSON body, or none.
func jsonMessage(method, path string, query url.Values, body []byte) Message {
	m := Message{Method: method, Path: path, Query: query, Header: http.Header{}, Body: body}
	if len(body) > 0 {
		m.Header.Set("Content-Type", "application/json")
	}
	return m
}

// get fetches a JSON document and decodes it.
func (c *Client) get(ctx context.Context, node, path string, query url.Values, into any) error {
	status, body, err := c.send(ctx, http.MethodGet, node, path, query, nil)
	if err != nil {
		return err
	}
	return decode(status, body, into)
}

// decode decodes the body of a 200 response.
func decode(status int, body []byte, into any) error {
	if status != http.StatusOK {
		return unexpected(status, body)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%w: %w", unexpected(status, body), err)
	}
	return nil
}

// unexpected returns an error that quotes the start of a response.
func unexpected(status int, body []byte) error {
	const quoted = 300
	return fmt.Errorf("%w: %d %s", ErrUnexpected, status, body[:min(len(body), quoted)])
}

// Message is an HTTP request that the caller has built.
type Message struct {
	Method string
	// Path is the escaped URL path.
	Path   string
	Query  url.Values
	Header http.Header
	Body   []byte
	// StatusOnly skips the body of a 200 response, which may be an endless stream.
	StatusOnly bool
}

// Send sends a message to a node, and returns the status and the body. It waits until the response
// is complete or ctx is done. Errors come from the connection or ctx.
func (c *Client) Send(ctx context.Context, node string, m Message) (status int, body []byte, err error) {
	response, err := c.open(ctx, node, m)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if !m.StatusOnly || response.StatusCode != http.StatusOK {
		body, err = io.ReadAll(response.Body)
	}
	return response.StatusCode, body, err
}

func (c *Client) open(ctx context.Context, node string, m Message) (*http.Response, error) {
	address := c.addresses[node] + m.Path
	if len(m.Query) > 0 {
		address += "?" + m.Query.Encode()
	}
	request, err := http.NewRequestWithContext(ctx, m.Method, address, bytes.NewReader(m.Body))
	if err != nil {
		return nil, err
	}
	maps.Copy(request.Header, m.Header)
	return c.http.Do(request)
}

// Unsent reports whether an error of Send proves that the node did not get the message.
func Unsent(err error) bool {
	opening, ok := errors.AsType[*net.OpError](err)
	return ok && opening.Op == "dial"
}

// Rejection is the error of a watch that the node did not start.
type Rejection struct {
	// Problem is the JSON body of the response.
	Problem json.RawMessage
}

// Error quotes the problem.
func (r *Rejection) Error() string { return fmt.Sprintf("watch rejected: %.300s", r.Problem) }

// Subscribe opens a watch with exactly these parameters. Unlike Watch it requests no
// progress marks, and a silent stream stays open until ctx ends. If the node responds
// with a problem, the error is a *Rejection.
func (c *Client) Subscribe(ctx context.Context, node string, parameters url.Values) (*Stream, error) {
	ctx, cancel := context.WithCancel(ctx)
	response, err := c.open(ctx, node, Message{Method: http.MethodGet, Path: "/v1/watch", Query: parameters})
	if err != nil {
		cancel()
		return nil, err
	}
	s := &Stream{cancel: cancel}
	s.body, s.lines = response.Body, bufio.NewReader(response.Body)
	if response.StatusCode == http.StatusOK {
		return s, nil
	}
	defer s.Close()
	problem, err := io.ReadAll(response.Body)
	if err != nil || !json.Valid(problem) {
		return nil, errors.Join(unexpected(response.StatusCode, problem), err)
	}
	return nil, &Rejection{problem}
}
