package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
)

func TestVerifyAcceptsOnlyNamesThatCanBeKeys(t *testing.T) {
	for name, want := range map[string]bool{"anna": true, "a.b c": true, "": false, "_": false, "\xff": false, strings.Repeat("a", 101): false} {
		r := httptest.NewRequest(http.MethodPost, "/session", strings.NewReader("user="+url.QueryEscape(name)))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		_, got := verify(r)
		if got != want {
			t.Errorf("verify(%q) = %t, want %t", name, got, want)
		}
	}
}

func TestShutdownCancelsStreamsButNotWrites(t *testing.T) {
	for path, want := range map[string]error{"/live": context.Canceled, "/rooms": nil} {
		synctest.Test(t, func(t *testing.T) {
			running, stop := context.WithCancel(t.Context())
			defer stop()
			var got error
			handler := endStreams(running, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				stop()
				synctest.Wait()
				got = r.Context().Err()
			}))
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil))
			if got != want {
				t.Errorf("%s: the context's error is %v, want %v", path, got, want)
			}
		})
	}
}
