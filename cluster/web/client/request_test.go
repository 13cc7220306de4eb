package client

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// A node rejects a repeated parameter, and a proxy or a signer may rely on the canonical order.
func TestURLParametersAreUniqueAndSorted(t *testing.T) {
	for _, test := range []struct {
		options []Option
		want    string
	}{
		{nil, "timeout=3s"},
		{[]Option{Param("timeout", "1m")}, "timeout=3s"},
		{[]Option{Param("z", "a&b"), Param("timeout", "1m"), Param("a", "1"), Param("a", "2")}, "a=2&timeout=3s&z=a%26b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got string
			transport := fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				got = r.URL.RawQuery
				return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"revision":1,"value":1}`))}, nil
			})
			c := &Client{bases: []string{"http://a"}, route: &route{probed: true, confirmed: time.Now()}, timeout: 3 * time.Second, http: &http.Client{Transport: transport}}
			if _, err := c.Get(t.Context(), tree.Path{"n"}, test.options...); err != nil || got != test.want {
				t.Errorf("the parameters are %q, want %q; error: %v", got, test.want, err)
			}
		})
	}
}
