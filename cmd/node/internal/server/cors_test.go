package server

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/shares"
	"example.com/gstate/tree"
)

const allowedOrigin = "https://app.example.com"

// browse sends a request from a page of allowedOrigin through all handlers of server, and checks that
// the response has the given status and that the page may read it.
func browse(t *testing.T, server *http.Server, method, target, token string, status int) {
	t.Helper()
	request := httptest.NewRequestWithContext(server.ConnContext(t.Context(), new(net.TCPConn)), method, target, strings.NewReader("1"))
	request.Header = http.Header{"Origin": {allowedOrigin}, "Sec-Fetch-Site": {"cross-site"}, "Authorization": {token}, "Access-Control-Request-Method": {"PUT"}}
	recorder := httptest.NewRecorder()
	server.Handler.ServeHTTP(recorder, request)
	header := recorder.Result().Header // as it was sent, without later changes
	// A browser also rejects a repeated header.
	if origins := header.Values("Access-Control-Allow-Origin"); recorder.Code != status || len(origins) != 1 || origins[0] != allowedOrigin ||
		header.Get("Access-Control-Allow-Credentials") != "true" || header.Get("Vary") != "Origin" ||
		!strings.Contains(header.Get("Access-Control-Expose-Headers"), "Retry-After, WWW-Authenticate") {
		t.Errorf("%s %s: status %d, want %d; header %v; body %s", method, target, recorder.Code, status, header, recorder.Body)
	}
}

// serverForPages returns the server that serve builds for an open node.
func serverForPages(node web.Backend, authorize func(*http.Request) (web.Rights, error)) *http.Server {
	handler := (&runConfig{origins: []string{allowedOrigin}}).admin(authorize).Handler(node)
	return serverFor(handler, securityConfig{origins: []string{allowedOrigin}}, shares.MinConnections, hclog.NewNullLogger())
}

func TestPageOfAnAllowedOriginCanReadThatItIsNotAuthorized(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		server := serverForPages(c.Node("a"), func(r *http.Request) (web.Rights, error) {
			if r.Header.Get("Authorization") != "Bearer known" {
				return nil, web.ErrUnauthenticated
			}
			return func(web.Right, tree.Path) bool { return false }, nil
		})
		browse(t, server, "OPTIONS", "/v1/state/x", "", http.StatusNoContent)
		for token, status := range map[string]int{"": http.StatusUnauthorized, "Bearer wrong": http.StatusUnauthorized, "Bearer known": http.StatusForbidden} {
			browse(t, server, "GET", "/v1/state/x", token, status)
			browse(t, server, "PUT", "/v1/state/x", token, status)
			browse(t, server, "GET", "/v1/watch?path=x", token, status)
		}
	})
}

func TestPageOfAnAllowedOriginCanReadThatANodeIsShuttingDown(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		server := serverForPages(node, policy.Everyone)
		// Without a quorum, these requests are in progress when the shutdown begins.
		for _, id := range c.Followers() {
			c.Kill(id)
		}
		var requests sync.WaitGroup
		requests.Go(func() { browse(t, server, "GET", "/v1/state/x?read=linearizable", "", http.StatusServiceUnavailable) })
		requests.Go(func() { browse(t, server, "GET", "/v1/watch?path=x", "", http.StatusOK) })
		synctest.Wait()
		stopping, cancel := context.WithTimeout(t.Context(), ShutdownTimeout)
		defer cancel()
		_ = node.Shutdown(stopping) // it always returns nil
		requests.Wait()
		browse(t, server, "OPTIONS", "/v1/state/x", "", http.StatusNoContent)
		browse(t, server, "GET", "/readyz", "", http.StatusServiceUnavailable)
		browse(t, server, "PUT", "/v1/state/x", "", http.StatusServiceUnavailable)
	})
}

func TestPageOfAnAllowedOriginCanReadThatTheServerIsBusy(t *testing.T) {
	const origin = "https://app.example.com"
	server := serverFor(http.NotFoundHandler(), securityConfig{origins: []string{origin}}, 0, hclog.NewNullLogger())
	for method, status := range map[string]int{"GET": http.StatusTooManyRequests, "OPTIONS": http.StatusNoContent} {
		request, response := httptest.NewRequestWithContext(server.ConnContext(t.Context(), new(net.TCPConn)), method, "/v1/state", nil), httptest.NewRecorder()
		request.Header = http.Header{"Origin": {origin}, "Access-Control-Request-Method": {"PUT"}}
		if server.Handler.ServeHTTP(response, request); response.Code != status || response.Header().Get("Access-Control-Allow-Origin") != origin {
			t.Errorf("%s: status %d, header %v", method, response.Code, response.Header())
		}
	}
}
