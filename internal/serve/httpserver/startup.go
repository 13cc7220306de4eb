package httpserver

import (
	"encoding/json"
	"net/http"
	"time"

	"example.com/gstate/cluster/web/api"
)

// StartWait is how long a request waits for the start. It covers an ordinary one, so that a script can send
// requests right after starting a node.
const StartWait = 2 * time.Second

// AwaitStart reports whether started is closed within StartWait, and within the request's own timeout. Both count
// from the time at which the request arrived.
func AwaitStart(r *http.Request, arrived time.Time, started <-chan struct{}) bool {
	select {
	case <-started:
		return true
	default:
	}
	wait := StartWait
	if timeout, err := api.ParseDuration(r.URL.Query().Get("timeout")); err == nil {
		wait = min(wait, timeout)
	}
	select {
	case <-started:
		return true
	case <-time.After(wait - time.Since(arrived)):
	case <-r.Context().Done():
	}
	return false
}

// StartDetail says what a node that has not opened is waiting for.
func StartDetail(mirror bool) string {
	if mirror {
		return "not ready: the mirror is starting; it is looking for a ready member at its join addresses, or loading the state from one; its log says if the state is too large for it"
	}
	return "not ready: the node is starting; it is reading its data directory or waiting to join the cluster"
}

// Respond sends body as JSON that must not be cached.
func Respond(w http.ResponseWriter, status int, contentType string, body any) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client is gone
}
