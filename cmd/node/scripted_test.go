package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
)

// scripted is a fake node that records its requests and sends prepared responses.
type scripted struct {
	url string
	mu  struct {
		sync.Mutex
		asked []recordedRequest
	}
}

// recordedRequest is a recorded request, without its timeout parameter.
type recordedRequest struct {
	method, path, query, body string
	ifMatch, contentType      string
}

// respondWith starts a fake node that responds to every request with status and body.
func respondWith(t *testing.T, status int, body string) *scripted {
	t.Helper()
	return script(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		io.WriteString(w, body)
	})
}

// rejectWith starts a fake node that rejects every request with an API error code.
func rejectWith(t *testing.T, status int, code, detail string) *scripted {
	t.Helper()
	return respondWith(t, status, `{"type":"about:blank","title":"Refused","code":"`+code+`","detail":"`+detail+`"}`)
}

// script starts a fake node that records each request and passes it to handle.
func script(t *testing.T, handle http.HandlerFunc) *scripted {
	t.Helper()
	s := &scripted{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if rejectsProbe(w, string(body)) {
			return
		}
		query := r.URL.Query()
		if r.URL.Path == "/v1/history" && query.Get("before") == "1" { // the size check before a removal or restore
			w.WriteHeader(http.StatusNotFound)
			return
		}
		query.Del("timeout")
		s.mu.Lock()
		s.mu.asked = append(s.mu.asked, recordedRequest{
			method: r.Method, path: r.URL.EscapedPath(), query: query.Encode(), body: string(body),
			ifMatch: r.Header.Get("If-Match"), contentType: r.Header.Get("Content-Type"),
		})
		s.mu.Unlock()
		handle(w, r)
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// rejectsProbe responds to a probe as a filtering proxy would. Clients then use their
// addresses in the given order, whichever server happens to be faster.
func rejectsProbe(w http.ResponseWriter, body string) bool {
	if body == probeQuery {
		w.WriteHeader(http.StatusNotFound)
	}
	return body == probeQuery
}

// requests returns the requests recorded so far.
func (s *scripted) requests() []recordedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.asked)
}

// only returns the recorded request, and fails the test unless there is exactly one.
func (s *scripted) only(t *testing.T) recordedRequest {
	t.Helper()
	requests := s.requests()
	if len(requests) != 1 {
		t.Fatalf("the node was asked %d times, want once: %v", len(requests), requests)
	}
	return requests[0]
}

// hangUp closes the connection without responding.
func hangUp(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		conn.Close()
	}
}

// closedPortURL returns the URL of a closed port.
func closedPortURL(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(nil)
	server.Close()
	return server.URL
}

// probeQuery is the body of the request by which a client looks for a quorum.
const probeQuery = `{"path":"gstate-probe"}`
