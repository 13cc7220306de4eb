package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// gatewayErrors has bodies with which gateways and middleware report that they have lost the node's response.
var gatewayErrors = map[string]struct {
	status int
	body   string
}{
	"a page":                  {504, "<h1>Gateway Timeout</h1>"},
	"its own code":            {504, `{"statusCode":504,"code":"UPSTREAM_TIMEOUT","message":"timed out"}`},
	"a code that nodes have":  {503, `{"code":"timeout","message":"the handler took too long"}`},
	"a problem with its code": {502, `{"type":"about:blank","title":"Bad Gateway","status":502,"code":"upstream_reset"}`},
}

func TestBatchIsAppliedOnceAfterTheErrorOfAGateway(t *testing.T) {
	for name, failure := range gatewayErrors {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				s := newSharingClient(t, func(b sentBatch) (*http.Response, error) {
					response, err := b.deliver()
					if b.RetrySince == nil {
						return &http.Response{StatusCode: failure.status, Body: io.NopCloser(strings.NewReader(failure.body))}, nil
					}
					return response, err
				}, openHandler(c.Node("a")))
				s.together(t, 3, func(_ int, path tree.Path) error { return s.increment(t.Context(), path) })
				expectItems(t, c.Node("a"), 1, 1, 1)
			})
		})
	}
}

func TestWriteIsRepeatedAfterTheErrorOfAGateway(t *testing.T) {
	for name, failure := range gatewayErrors {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				h := openHandler(c.Node("a"))
				s := newSharingClient(t, nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Query().Has(api.RetryParameter) {
						h.ServeHTTP(w, r)
						return
					}
					h.ServeHTTP(httptest.NewRecorder(), r)
					http.Error(w, failure.body, failure.status)
				}))
				err := s.increment(t.Context(), tree.Path{"items", "0"})
				if err != nil {
					t.Errorf("the write was applied, and its error is %v", err)
				}
				expectItems(t, c.Node("a"), 1)
			})
		})
	}
}
