package web

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
)

// On one processor, each yield of the test is one pass of the run queue.
func TestCrowdOfOpeningsKeepsTheRunQueueShort(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const crowd = 1000
		o := newOpenings()
		for range openingTurns {
			o <- struct{}{}
		}
		var opened atomic.Int32
		var watches sync.WaitGroup
		for range crowd {
			watches.Go(func() {
				if err := o.admit(t.Context()); err != nil {
					t.Error(err)
				}
				opened.Add(1)
			})
		}
		synctest.Wait()
		for range openingTurns {
			<-o
		}
		passes := 0
		for ; opened.Load() < crowd; passes++ {
			runtime.Gosched()
		}
		watches.Wait()
		if passes < crowd/openingTurns/2 {
			t.Errorf("%d watches have opened within %d passes", crowd, passes)
		}
	})
}

func TestOpeningThatWaitsHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, began := newOpenings(), time.Now()
		var watches sync.WaitGroup
		for range 1000 {
			watches.Go(func() {
				if err := o.admit(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
			})
		}
		watches.Wait()
		if took := time.Since(began); took != time.Second {
			t.Errorf("the openings took %v", took)
		}
	})
}

func TestCanceledOpeningLeavesOnlyIfItHasToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		o := newOpenings()
		if err := o.admit(ctx); err != nil {
			t.Errorf("with a free turn: %v", err)
		}
		for range openingTurns {
			o <- struct{}{}
		}
		if err := o.admit(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("without a free turn: %v", err)
		}
	})
}

func TestOnlyWatchesWaitForATurn(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h := Handler(c.Node(c.Leader()), Config{Authorize: func(*http.Request) (Rights, error) { return allowAll, nil }}).(*handler)
		expect := func(target string, want int) {
			t.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodHead, "http://localhost"+target, nil))
			if w.Code != want {
				t.Errorf("%s: status %d, want %d: %s", target, w.Code, want, w.Body)
			}
		}
		for range openingTurns {
			h.openings <- struct{}{}
		}
		expect("/v1/status", http.StatusOK)
		expect("/v1/watch?path=a&timeout=1s", http.StatusGatewayTimeout)
		time.AfterFunc(time.Second/2, semaphore(h.openings).release)
		expect("/v1/watch?path=a&timeout=1s", http.StatusOK)
	})
}
