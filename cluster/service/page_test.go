package service

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web/policy"
)

// TestWebUIModes sends the requests that the web UI would send from a browser.
func TestWebUIModes(t *testing.T) { clustertest.Run(t, 1, testWebUIModes) }

func testWebUIModes(t *testing.T, c *clustertest.Cluster) {
	for mode, want := range map[PageMode][2]int{"": {200, 403}, PageRead: {200, 403}, PageWrite: {200, 200}, PageOff: {404, 200}} {
		handler := Admin{Authorize: policy.Everyone, Page: mode}.Handler(c.Node("a"))
		for i, request := range []*http.Request{
			httptest.NewRequestWithContext(t.Context(), "GET", "http://127.0.0.1/", nil),
			httptest.NewRequestWithContext(t.Context(), "PUT", "http://127.0.0.1/v1/state/a", strings.NewReader("1")),
		} {
			request.Header.Set("Sec-Fetch-Site", "same-origin")
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, request)
			if recorder.Code != want[i] {
				t.Errorf("mode %q: %s has status %d, want %d", mode, request.Method, recorder.Code, want[i])
			}
		}
	}
}

func TestTrustedOriginWritesDespiteAReadOnlyUI(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		handler := Admin{Authorize: policy.Everyone, CORSOrigins: []string{"https://app.example"}}.Handler(c.Node("a"))
		for origin, want := range map[string]int{"https://app.example": 200, "http://127.0.0.1": 403, "https://other.example": 403} {
			request, recorder := httptest.NewRequestWithContext(t.Context(), "PUT", "http://127.0.0.1/v1/state/a", strings.NewReader("1")), httptest.NewRecorder()
			request.Header.Set("Origin", origin)
			if handler.ServeHTTP(recorder, request); recorder.Code != want {
				t.Errorf("a write from %s has status %d, want %d", origin, recorder.Code, want)
			}
		}
	})
}
