package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestLookupDoesNotCountTowardsTheDialTimeout(t *testing.T) {
	tier.Slow(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer server.Close()
	nodes, _ := New(Config{Addresses: []string{strings.Replace(server.URL, "127.0.0.1", "localhost", 1)}})
	defer nodes.Close()
	slow := &httptrace.ClientTrace{DNSStart: func(httptrace.DNSStartInfo) { time.Sleep(dialTimeout + 100*time.Millisecond) }}
	if _, err := nodes.Status(httptrace.WithClientTrace(t.Context(), slow)); err != nil {
		t.Error(err)
	}
}

func TestSlowLookupHidesNoAddress(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Client) error{
		"read":  func(ctx context.Context, c *Client) error { _, err := c.Get(ctx, tree.Path{"a"}); return err },
		"write": func(ctx context.Context, c *Client) error { _, err := c.Put(ctx, tree.Path{"a"}, 1); return err },
		"backup": func(ctx context.Context, c *Client) error {
			_, err := c.Backup(ctx, AllowStale())
			return err
		},
		"watch": func(ctx context.Context, c *Client) (err error) {
			for _, err = range c.Watch(ctx, tree.Path{"a"}) {
			}
			return err
		},
	} {
		// Each host's name is the time at which its lookup finishes.
		for _, hosts := range [][]string{{"5s"}, {"5s", "1h"}, {"1h", "0s"}, {"5s", "5s", "5s"}} {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				nodes, _ := New(Config{Addresses: hosts})
				nodes.http.Transport = fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					trace := httptrace.ContextClientTrace(r.Context())
					trace.DNSStart(httptrace.DNSStartInfo{})
					if at, _ := time.ParseDuration(r.Host); !ctxutil.Sleep(r.Context(), at-time.Since(began)) {
						return nil, context.Cause(r.Context())
					}
					trace.DNSDone(httptrace.DNSDoneInfo{})
					return &http.Response{StatusCode: http.StatusForbidden, Body: io.NopCloser(strings.NewReader(`{"code":"forbidden"}`))}, nil
				})
				if err := call(t.Context(), nodes); !errors.Is(err, ErrForbidden) || time.Since(began) > 8*time.Second {
					t.Errorf("%s with lookups of %v: %v after %v, want the node's response", name, hosts, err, time.Since(began))
				}
			})
		}
	}
}
