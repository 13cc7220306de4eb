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

	"example.com/gstate/cluster"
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

func TestRequestsWaitBrieflyForTheNodeToOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for couch, want := range map[bool]string{false: `"code":"not_ready"`, true: `"error":"service_unavailable"`} {
			handler := newStartupHandler(couch, false)
			get := func() *httptest.ResponseRecorder {
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/x", nil))
				return response
			}
			if got := get(); got.Code != http.StatusServiceUnavailable || !strings.Contains(got.Body.String(), want) {
				t.Errorf("before the node opens: %d %s", got.Code, got.Body)
			}
			time.AfterFunc(startupWait/2, func() {
				handler.open(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "served") }))
			})
			if got := get(); got.Body.String() != "served" {
				t.Errorf("while the node opens: %d %s", got.Code, got.Body)
			}
		}
	})
}

func TestSignalEndsAStartThatCannotBeInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reading := make(chan struct{})
		defer close(reading)
		node, err := openUntil(ctx, func(context.Context) (*cluster.Node, error) {
			<-reading
			return nil, io.ErrUnexpectedEOF
		})
		if node != nil || err != nil {
			t.Errorf("openUntil = %v, %v; want neither", node, err)
		}
	})
}
