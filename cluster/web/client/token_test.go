package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// rotation is a client's token, and a node that accepts one token. Both are "old" at first.
type rotation struct {
	sent, accepted atomic.Value
	node           fakehttp.Handler
}

func newRotation(c *clustertest.Cluster) *rotation {
	s := new(rotation)
	s.set("old", "old")
	s.node = web.Handler(c.Node("a"), web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
		if r.Header.Get("Authorization") != "Bearer "+s.accepted.Load().(string) {
			return nil, web.ErrUnauthenticated
		}
		return func(web.Right, tree.Path) bool { return true }, nil
	}}).ServeHTTP
	return s
}

func (s *rotation) set(sent, accepted string) {
	s.sent.Store(sent)
	s.accepted.Store(accepted)
}

func (s *rotation) client(transport http.RoundTripper) *Client {
	return succeeds(New(Config{Addresses: []string{"a", "b"}, Transport: transport, TokenFunc: func() (string, error) {
		if token := s.sent.Load().(string); token != "missing" {
			return token, nil
		}
		return "", fs.ErrNotExist
	}}))
}

func TestLockAndWatchOutlastRotations(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s, ctx, path := newRotation(c), t.Context(), tree.Path{"n"}
		nodes := s.client(s.node)
		held, stop := nodes.Hold(ctx, succeeds(nodes.Acquire(ctx, tree.Path{"lock"}, 3*time.Second, nil)))
		defer stop()
		next, end := iter.Pull2(nodes.Watch(ctx, path, EveryChange()))
		defer end()
		next()
		for _, step := range [][2]string{{"old", "old"}, {"new\n", "new"}, {"third", "third"}} {
			s.set(step[0], step[1])
			for n := range 3 {
				succeeds(nodes.Put(ctx, path, n))
			}
			for n := range 3 {
				if event, err, _ := next(); err != nil || event.Reset || string(event.Result) != strconv.Itoa(n) {
					t.Fatalf("%q: event %d is %+v, error %v", step, n, event, err)
				}
			}
			if c.Advance(4 * time.Second); held.Err() != nil {
				t.Fatalf("%q: %v", step, context.Cause(held))
			}
		}
		s.set("third", "fourth")
		succeeds(c.Node("a").Set(ctx, path, "secret"))
		c.Advance(4 * time.Second)
		if _, err, _ := next(); !errors.Is(err, ErrUnauthenticated) || !errors.Is(context.Cause(held), ErrUnauthenticated) {
			t.Errorf("after a revocation, the watch has %v, and the lock %v", err, context.Cause(held))
		}
	})
}

func TestUnusableTokenDoesNotActAsThePreviousUser(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s, ctx, path := newRotation(c), t.Context(), tree.Path{"n"}
		nodes := s.client(s.node)
		succeeds(nodes.Put(ctx, path, 1))
		for _, token := range []string{"missing", "", "unknown", "a\nb"} {
			s.set(token, "old")
			_, getErr := nodes.Get(ctx, path)
			_, putErr := nodes.Put(ctx, path, 2)
			next, end := iter.Pull2(nodes.Watch(ctx, path))
			_, watchErr, _ := next()
			end()
			if !errors.Is(getErr, ErrUnauthenticated) || !errors.Is(putErr, ErrUnauthenticated) || !errors.Is(watchErr, ErrUnauthenticated) {
				t.Errorf("token %q: Get: %v; Put: %v; Watch: %v", token, getErr, putErr, watchErr)
			}
		}
	})
}

func TestCallsStartAgainWithAnotherToken(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s, ctx := newRotation(c), t.Context()
		nodes := s.client(s.node)
		queue, taken := nodes.Queue(tree.Path{"q"}, QueueConfig{}), make(chan error)
		go func() {
			_, err := queue.Take(ctx)
			taken <- err
		}()
		synctest.Wait()
		s.set("new", "new")
		succeeds(queue.Put(ctx, 1, PutOptions{}))
		if err := <-taken; err != nil {
			t.Errorf("a take that has waited with the old token: %v", err)
		}
		download := succeeds(nodes.Backup(ctx))
		defer download.Close()
		backup := succeeds(io.ReadAll(download))
		draining := s.client(fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
			r = r.Clone(r.Context())
			r.Body = io.NopCloser(bytes.NewReader(succeeds(io.ReadAll(r.Body))))
			s.set("third", "third")
			s.node(w, r)
		}))
		succeeds(draining.Restore(ctx, bytes.NewReader(backup), int64(len(backup))))
	})
}

// This node names no authors, so each token has its own idempotency keys.
func TestRotationDoesNotApplyALostWriteTwice(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s, path := newRotation(c), tree.Path{"n"}
		nodes := s.client(fakehttp.Func(func(r *http.Request) (*http.Response, error) {
			response, err := s.node.RoundTrip(r)
			if r.URL.Path == "/v1/transaction" && s.sent.Load() == "old" {
				s.set("new", "new")
				response.Body.Close()
				return nil, io.ErrUnexpectedEOF
			}
			return response, err
		}))
		succeeds(nodes.Put(t.Context(), path, 0))
		_, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Add(path, 1)}})
		if item := succeeds(nodes.Get(t.Context(), path)); string(item.Value) != "1" || !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("the counter is %s, error %v", item.Value, err)
		}
	})
}

func TestFormsOfAToken(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s := newRotation(c)
		for text, want := range map[string]error{
			"se cret": nil, "se cret\n": nil, "\uFEFF se cret\r\n\r\n": nil,
			"se\ncret": ErrUnauthenticated, "se cret\x00": ErrUnauthenticated, "se cret\x7f": ErrUnauthenticated, "\n": ErrUnauthenticated, "missing": ErrUnauthenticated,
		} {
			s.set(text, "se cret")
			fixed, fixedErr := New(Config{Addresses: []string{"a"}, Transport: s.node, Token: text})
			if fixedErr == nil {
				_, fixedErr = fixed.Put(t.Context(), tree.Path{"n"}, 1)
			}
			_, funcErr := s.client(s.node).Put(t.Context(), tree.Path{"n"}, 1)
			for _, err := range []error{fixedErr, funcErr} {
				if !errors.Is(err, want) || err != nil && (!IsDefinitive(err) || strings.Contains(err.Error(), "cret")) {
					t.Errorf("%q: got %v, want %v", text, err, want)
				}
			}
			if errors.Is(funcErr, fs.ErrNotExist) != (text == "missing") {
				t.Errorf("%q: the cause is wrong: %v", text, funcErr)
			}
		}
	})
}
