//go:build unix

package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/descriptors"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// scarceConn is a connection on the highest file descriptor.
type scarceConn struct{ net.Conn }

func (scarceConn) SyscallConn() (syscall.RawConn, error) { return highestDescriptor{}, nil }

type highestDescriptor struct{ syscall.RawConn }

func (highestDescriptor) Control(f func(uintptr)) error {
	f(^uintptr(0))
	return nil
}

func TestWaitsOutlastALackOfDescriptors(t *testing.T) {
	const shortage = 20 * time.Second
	lock, jobs := tree.Path{"lock"}, tree.Path{"jobs"}
	acquire := func(ttl time.Duration, options ...Option) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error {
			_, err := c.Acquire(ctx, lock, ttl, nil, append(options, OnRejoin(func() { t.Error("the place was lost") }))...)
			return err
		}
	}
	take := func(timeout time.Duration) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			_, err := c.Queue(jobs, QueueConfig{}).Take(ctx)
			if errors.Is(err, ErrOutcomeUnknown) && ctx.Err() != nil {
				return ctx.Err() // the pauses are random, so the deadline can interrupt a request
			}
			return err
		}
	}
	for name, test := range map[string]struct {
		wait     func(context.Context, *Client) error
		want     error
		took     time.Duration
		requests int32
	}{
		"lock":                {acquire(15 * time.Second), nil, shortage, 45},
		"lock with short TTL": {acquire(time.Second), nil, shortage, 125},
		"lock with MaxWait":   {acquire(3*time.Second, MaxWait(15*time.Second)), ErrLocked, 15 * time.Second, 35},
		"task":                {take(time.Hour), nil, shortage, 45},
		"task with deadline":  {take(5 * time.Second), context.DeadlineExceeded, 5 * time.Second, 15},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				var requests atomic.Int32
				node := web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone})
				others := succeeds(New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(node.ServeHTTP)})).WithTimeout(time.Minute)
				refused := succeeds(New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
					requests.Add(1)
					node.ServeHTTP(w, r.WithContext(descriptors.WithConn(r.Context(), scarceConn{})))
				})}))
				var background sync.WaitGroup
				defer background.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				held := succeeds(others.Acquire(ctx, lock, time.Hour, nil))
				for range descriptors.Few() {
					background.Go(func() { others.Queue(tree.Path{"empty"}, QueueConfig{}).Take(ctx) })
				}
				time.Sleep(time.Second)
				background.Go(func() {
					if ctxutil.Sleep(ctx, shortage) {
						others.Release(ctx, held)
						others.Queue(jobs, QueueConfig{}).Put(ctx, 1, PutOptions{})
					}
				})
				began := time.Now()
				err := test.wait(ctx, refused)
				if took := time.Since(began); !errors.Is(err, test.want) || took < test.took || took > test.took+2*time.Second || requests.Load() > test.requests {
					t.Errorf("error %v after %v and %d requests", err, took, requests.Load())
				}
			})
		})
	}
}
