// Package fakehttp provides HTTP transports without sockets, for tests in virtual
// time. Only test files import it.
//
// The in-memory network of httptest.NewTestServer cannot replace it. Its connections buffer without
// a limit, so a slow reader never blocks a handler, and it cannot fail a single request as a [Func] does.
package fakehttp

import (
	"context"
	"io"
	"net/http"
	"sync"
)

// Func adapts a function to http.RoundTripper.
type Func func(*http.Request) (*http.Response, error)

// RoundTrip calls f.
func (f Func) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Handler is a transport that calls a handler directly.
type Handler http.HandlerFunc

// RoundTrip implements http.RoundTripper. The body of the response is a stream
// that the handler writes. As with a real transport, a request whose context ends
// before the response begins gets an error, and not the handler's response to that.
func (h Handler) RoundTrip(r *http.Request) (*http.Response, error) {
	reader, writer := io.Pipe()
	w := &pipeResponse{header: make(http.Header), body: writer, started: make(chan int, 1)}
	go func() {
		h(w, r)
		w.WriteHeader(http.StatusOK)
		writer.Close()
	}()
	context.AfterFunc(r.Context(), func() { reader.CloseWithError(context.Cause(r.Context())) })
	status := <-w.started
	err := context.Cause(r.Context())
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Header: w.header, Body: reader}, nil
}

// pipeResponse is the handler's side of a response. Only the handler's
// goroutine uses it.
type pipeResponse struct {
	header http.Header
	body   io.Writer
	// started receives the status once.
	started chan int
	once    sync.Once
}

func (w *pipeResponse) Header() http.Header { return w.header }

func (w *pipeResponse) WriteHeader(status int) { w.once.Do(func() { w.started <- status }) }

func (w *pipeResponse) Flush() { w.WriteHeader(http.StatusOK) }

func (w *pipeResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(p)
}
