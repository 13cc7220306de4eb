package client

import (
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
)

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
	s.read(response.Body)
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
