package server

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/serve/httpserver"
)

func TestNoLeaderWarningBacksOff(t *testing.T) {
	tests := []struct {
		name string
		// known is when a leader becomes known, and after is when the node stops.
		known, after time.Duration
		want         []time.Duration
	}{
		{"not when the cluster forms as it should", 2 * time.Second, time.Hour, nil},
		{"until there is one", 40 * time.Second, time.Hour, []time.Duration{5 * time.Second, 35 * time.Second}},
		{"until the member ends", time.Hour, time.Minute, []time.Duration{5 * time.Second, 35 * time.Second}},
		{"more and more seldom", time.Hour, 46 * time.Minute, []time.Duration{5 * time.Second, 35 * time.Second, 95 * time.Second,
			215 * time.Second, 455 * time.Second, 935 * time.Second, 1835 * time.Second, 2735 * time.Second}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), test.after)
				defer cancel()
				begin := time.Now()
				var warnings []time.Duration
				remindUntil(ctx, func() bool { return time.Since(begin) >= test.known },
					func() { warnings = append(warnings, time.Since(begin)) })
				if !slices.Equal(warnings, test.want) {
					t.Errorf("warned after %v, want %v", warnings, test.want)
				}
			})
		})
	}
}

func TestCouchRequestsWaitBrieflyForTheNodeToOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := &couchPort{opened: make(chan struct{})}
		get := func() *httptest.ResponseRecorder {
			response := httptest.NewRecorder()
			port.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/x", nil))
			return response
		}
		if got := get(); got.Code != http.StatusServiceUnavailable || !strings.Contains(got.Body.String(), `"error":"service_unavailable"`) {
			t.Errorf("before the node opens: %d %s", got.Code, got.Body)
		}
		time.AfterFunc(httpserver.StartWait/2, func() {
			port.api = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "served") })
			close(port.opened)
		})
		if got := get(); got.Body.String() != "served" {
			t.Errorf("while the node opens: %d %s", got.Code, got.Body)
		}
	})
}

// serverFor returns the server that serve builds around handler.
func serverFor(handler http.Handler, security securityConfig, connections int, logger hclog.Logger) *http.Server {
	server, middleware := newServer(new(httpserver.Ports), security, connections, logger)
	server.Handler = middleware(handler)
	return server
}
