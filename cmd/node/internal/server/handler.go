package server

import (
	"encoding/json"
	"net/http"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/page"
)

// pageMode is the mode of the web UI.
type pageMode string

const (
	pageRead  pageMode = "read"
	pageWrite pageMode = "write"
	pageOff   pageMode = "off"
)

// handler returns the handler for a node's HTTP API and, unless it is off, the web UI.
func (m pageMode) handler(node web.Node, authorize func(*http.Request) (web.Rights, error), origins ...string) http.Handler {
	if m == pageRead {
		authorize = page.ReadOnly(authorize)
	}
	api := web.Handler(node, web.Config{Authorize: authorize, CORSOrigins: origins})
	if m == pageOff {
		return api
	}
	return page.Handler(api, page.Config{Edit: m == pageWrite})
}

// startupWait is how long a request waits for the node to open. It covers an
// ordinary start, so that a script can send requests right after starting a node.
const startupWait = 2 * time.Second

// startupHandler serves a port from the moment it is bound. Opening a node can take
// long: it loads a snapshot, or waits to join or rejoin. Meanwhile the process must
// pass liveness probes and fail readiness probes.
type startupHandler struct {
	// couch selects CouchDB's error format. That port has no health endpoints.
	couch bool
	// detail says what the node is waiting for.
	detail string
	// opened is closed when next is set.
	opened chan struct{}
	next   http.Handler
}

func newStartupHandler(couch, mirror bool) *startupHandler {
	detail := "not ready: the node is starting; it is reading its data directory or waiting to join the cluster"
	if mirror {
		detail = "not ready: the mirror is starting; it is looking for a ready member at its --join addresses, or loading the state from one; its log says if the state is too large for it"
	}
	return &startupHandler{couch: couch, detail: detail, opened: make(chan struct{})}
}

// open passes all waiting and later requests to next. It must be called only once.
func (h *startupHandler) open(next http.Handler) {
	h.next = next
	close(h.opened)
}

// ServeHTTP implements http.Handler.
func (h *startupHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-h.opened:
		h.next.ServeHTTP(w, r)
		return
	default:
	}
	switch {
	case !h.couch && r.URL.Path == "/healthz":
		respondStarting(w, http.StatusOK, "application/json", map[string]string{"status": "ok"})
	case !h.couch && r.URL.Path == "/readyz", !h.await(r):
		h.reject(w)
	default:
		h.next.ServeHTTP(w, r)
	}
}

// await reports whether the node opened within startupWait and the request's timeout.
func (h *startupHandler) await(r *http.Request) bool {
	wait := startupWait
	if timeout, err := api.ParseDuration(r.URL.Query().Get("timeout")); err == nil {
		wait = min(wait, timeout)
	}
	select {
	case <-h.opened:
		return true
	case <-time.After(wait):
	case <-r.Context().Done():
	}
	return false
}

// reject responds with status 503 in the error format of the port.
func (h *startupHandler) reject(w http.ResponseWriter) {
	const status = http.StatusServiceUnavailable
	contentType := api.ProblemType
	var body any = api.Problem{Type: "about:blank", Title: http.StatusText(status), Status: status, Code: api.CodeNotReady, Detail: h.detail}
	if h.couch {
		contentType, body = "application/json", map[string]any{"error": "service_unavailable", "reason": h.detail}
	}
	respondStarting(w, status, contentType, body)
}

func respondStarting(w http.ResponseWriter, status int, contentType string, body any) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client is gone
}
