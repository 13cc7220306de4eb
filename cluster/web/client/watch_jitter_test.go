package client

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/fakehttp"
)

func TestWatchesThatLoseTheirNodeTogetherDoNotRetryInStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const watches, slot = 200, 10 * time.Millisecond
		retries := make(map[time.Duration]int)
		for range watches {
			began, opened := time.Now(), false
			transport := fakehttp.Func(func(*http.Request) (*http.Response, error) {
				if opened {
					retries[time.Since(began).Truncate(slot)]++
					return nil, errors.New("connection refused")
				}
				opened = true
				return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(resultEvent(1, "1")))}, nil
			})
			nodes := &Client{route: &route{probed: true}, bases: []string{"http://a", "http://b"}, timeout: time.Second, http: &http.Client{Transport: transport}}
			for range nodes.Watch(t.Context(), nil) {
			}
		}
		total := 0
		for at, count := range retries {
			if total += count; count > watches/3 {
				t.Errorf("%d of %d watches retry after %v", count, watches, at)
			}
		}
		if total < 4*watches || total > 8*watches {
			t.Errorf("%d watches retry %d times within their timeout of 1 s", watches, total)
		}
	})
}
