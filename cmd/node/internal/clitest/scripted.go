package clitest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
)

// Scripted is a fake node that records its requests and sends prepared responses.
type Scripted struct {
	// URL is its address.
	URL string
	mu  struct {
		sync.Mutex
		asked []Request
	}
}

// Request is a recorded request, without its timeout parameter.
type Request struct {
	// Path is escaped, and Query is in canonical form.
	Method, Path, Query, Body string
	// IfMatch and ContentType are the headers of those names.
	IfMatch, ContentType string
}

// RespondWith starts a fake node that responds to every request with status and body.
func RespondWith(t *testing.T, status int, body string) *Scripted {
	t.Helper()
	return Script(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		io.WriteString(w, body)
	})
}

// RejectWith starts a fake node that rejects every request with an API error code.
func RejectWith(t *testing.T, status int, code, detail string) *Scripted {
	t.Helper()
	return RespondWith(t, status, `{"type":"about:blank","title":"Refused","status":`+strconv.Itoa(status)+`,"code":"`+code+`","detail":"`+detail+`"}`)
}

// Script starts a fake node that records each request and passes it to handle.
func Script(t *testing.T, handle http.HandlerFunc) *Scripted {
	t.Helper()
	s := &Scripted{}
	s.URL = serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if RejectsProbe(w, string(body)) {
			return
		}
		query := r.URL.Query()
		if r.URL.Path == "/v1/history" && query.Get("before") == "1" { // the size check before a removal or restore
			w.WriteHeader(http.StatusNotFound)
			return
		}
		query.Del("timeout")
		s.mu.Lock()
		s.mu.asked = append(s.mu.asked, Request{
			Method: r.Method, Path: r.URL.EscapedPath(), Query: query.Encode(), Body: string(body),
			IfMatch: r.Header.Get("If-Match"), ContentType: r.Header.Get("Content-Type"),
		})
		s.mu.Unlock()
		handle(w, r)
	})
	return s
}

// RejectsProbe responds to a probe as a filtering proxy would. Clients then use their
// addresses in the given order, whichever server happens to be faster.
func RejectsProbe(w http.ResponseWriter, body string) bool {
	if body == ProbeQuery {
		w.WriteHeader(http.StatusNotFound)
	}
	return body == ProbeQuery
}

// Requests returns the requests recorded so far.
func (s *Scripted) Requests() []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.asked)
}

// Only returns the recorded request, and fails the test unless there is exactly one.
func (s *Scripted) Only(t *testing.T) Request {
	t.Helper()
	requests := s.Requests()
	if len(requests) != 1 {
		t.Fatalf("the node was asked %d times, want once: %v", len(requests), requests)
	}
	return requests[0]
}

// HangUp closes the connection without responding.
func HangUp(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		conn.Close()
	}
}

// ClosedPortURL returns the URL of a closed port.
func ClosedPortURL(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(nil)
	server.Close()
	return server.URL
}

// ProbeQuery is the body of the request by which a client looks for a quorum.
const ProbeQuery = `{"path":"gstate-probe"}`

// RejectsParameter rejects r if it has the parameter.
func RejectsParameter(w http.ResponseWriter, r *http.Request, name string) bool {
	if !r.URL.Query().Has(name) {
		return false
	}
	w.WriteHeader(http.StatusBadRequest)
	io.WriteString(w, `{"code":"invalid","detail":"invalid: unknown parameter \"`+name+`\", expected one of [\"timeout\"]"}`)
	return true
}

// Waiting starts a fake node that sends text and keeps the stream open.
func Waiting(t *testing.T, text string) *Scripted {
	return Script(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, text)
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
}

// Event encodes a watch event as a node sends it.
func Event(revision int, result string) string {
	exists := "true"
	if result == "null" {
		exists = "false"
	}
	return fmt.Sprintf("id: %d\ndata: {\"revision\":%d,\"result\":%s,\"exists\":%s}\n\n", revision, revision, result, exists)
}

// BodyOf returns the body of r and leaves it readable.
func BodyOf(r *http.Request) string {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return string(body)
}

// Hang blocks until the client disconnects, which a server notices only after reading the body.
func Hang(r *http.Request) {
	BodyOf(r)
	<-r.Context().Done()
}
