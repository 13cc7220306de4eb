// Package startup serves a port while its node is not open yet. Opening a node can take long: it loads a
// snapshot, or waits to join or rejoin. Meanwhile the process must pass liveness probes and fail readiness probes.
package startup

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"example.com/gstate/cluster/web/api"
)

// Wait is how long a request waits for the start. It covers an ordinary one, so that a script can send
// requests right after starting a node.
const Wait = 2 * time.Second

// Await reports whether started is closed within Wait, and within the request's own timeout. Both count
// from the time at which the request arrived.
func Await(r *http.Request, arrived time.Time, started <-chan struct{}) bool {
	select {
	case <-started:
		return true
	default:
	}
	wait := Wait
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

// Detail says what a node that has not opened is waiting for.
func Detail(mirror bool) string {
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

// Serve serves the connections of listener, with TLS if the server has a TLSConfig. It returns nil once the
// server is shut down.
func Serve(server *http.Server, listener net.Listener) (err error) {
	if server.TLSConfig != nil {
		err = server.ServeTLS(listener, "", "") // TLSConfig has the certificate
	} else {
		err = server.Serve(listener)
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("HTTP server at %s: %w", listener.Addr(), err)
}
