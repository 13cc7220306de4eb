package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/jepsen-like/fakehttp"
	"example.com/gstate/tree"
)

func TestWriteLeavesAVanishedNodeAndAppliesOnce(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := fakehttp.Handler(web.Handler(c.Node("a"), web.Config{}).ServeHTTP)
		for _, arrives := range []string{"never", "before the repetition", "after the repetition"} {
			nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				if r.Host == "second" || r.URL.Path != "/v1/transaction" {
					return node.RoundTrip(r)
				}
				if arrives == "before the repetition" {
					node(httptest.NewRecorder(), r)
				}
				<-r.Context().Done()
				if arrives == "after the repetition" {
					node(httptest.NewRecorder(), r.WithContext(t.Context()))
				}
				return nil, r.Context().Err()
			})})
			began := time.Now()
			_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(tree.Path{arrives}, 1)}})
			item, _ := c.Node("a").Tree().Get(tree.Path{arrives})
			if took := time.Since(began); err != nil || item.Value().Int() != 1 || took > hedgeDelay+time.Second {
				t.Errorf("%s: counter %d after %v, error %v", arrives, item.Value().Int(), took, err)
			}
		}
	})
}

// The first attempt ends after 5 s. The repetition begins after 2 s.
func TestResultOfOverlappingWrites(t *testing.T) {
	for name, test := range map[string]struct {
		path                string
		size                int
		first, probe, again api.Code // empty for a success
		againTakes, took    time.Duration
		want                error
	}{
		"slow success":           {againTakes: time.Hour, took: 5 * time.Second},
		"repetition is rejected": {again: api.CodeInvalid, took: 5 * time.Second},
		"stored rejection":       {again: api.CodeConflict, took: 2 * time.Second, want: ErrConflict},
		"an ack meets its twin":  {path: "/v1/queue/ack", again: api.CodeNotFound, took: 5 * time.Second},
		"late repetition":        {first: api.CodeBusy, againTakes: 4 * time.Second, took: 6 * time.Second},
		"uncertain repetition":   {first: api.CodeBusy, again: api.CodeOutcomeUnknown, took: 5 * time.Second, want: ErrOutcomeUnknown},
		"no quorum":              {first: api.CodeNoLeader, probe: api.CodeNoLeader, took: 5 * time.Second, want: ErrNoLeader},
		"take":                   {path: "/v1/queue/take", took: 5 * time.Second},
		"upload to a live node":  {size: largeWriteBytes + 1, took: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, _ := New(Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					code, takes := test.first, 5*time.Second
					if r.URL.Path == "/v1/query" {
						code, takes = test.probe, 0
					} else if r.URL.Query().Has(api.RetryParameter) {
						code, takes = test.again, test.againTakes
					}
					if !pause(r.Context(), takes) {
						return nil, r.Context().Err()
					}
					status, body := http.StatusOK, `{"revision":1}`
					if code != "" {
						status, body = http.StatusConflict, `{"code":"`+string(code)+`"}`
					}
					return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
				})})
				began := time.Now()
				nodes.route.probed, nodes.route.confirmed = true, began
				if test.path == "" {
					test.path = "/v1/state/a"
				}
				_, err := nodes.Do(t.Context(), http.MethodPost, test.path, make([]byte, test.size))
				if took := time.Since(began); !errors.Is(err, test.want) || errors.Is(err, ErrBusy) || took != test.took {
					t.Errorf("error %v after %v, want %v after %v", err, took, test.want, test.took)
				}
			})
		})
	}
}
