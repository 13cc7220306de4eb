package service

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// admitted sends a request to h, and returns the response.
func admitted(ctx context.Context, h http.Handler) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	return w
}

// takeAllTurns makes a handler of Admit behave as under an overload. Each receive from the result frees one turn.
func takeAllTurns(h http.Handler) turns {
	all := h.(*admission).currentTurns()
	for range cap(all) {
		all <- struct{}{}
	}
	return all
}

func TestAdmitRefusesOnlyARequestThatCannotWaitForItsTurn(t *testing.T) {
	const never = time.Hour
	for name, test := range map[string]struct {
		// freed is when a turn becomes free, and canceled when the request's context ends.
		maxWait, freed, canceled time.Duration
		status                   int
		took                     time.Duration
	}{
		"turn in time":               {maxWait: time.Second, freed: time.Second - 1, canceled: never, status: 200, took: time.Second - 1},
		"no turn in time":            {maxWait: time.Second, freed: never, canceled: never, status: 503, took: time.Second},
		"canceled while it waits":    {maxWait: time.Minute, freed: never, canceled: time.Second, status: 503, took: time.Second},
		"canceled, with a free turn": {maxWait: time.Second, status: 200},
		"zero wait":                  {freed: 1, canceled: never, status: 503},
		"zero wait, with a turn":     {canceled: never, status: 200},
		"negative wait":              {maxWait: -time.Second, freed: 1, canceled: never, status: 503},
		"negative wait, with a turn": {maxWait: -time.Second, canceled: never, status: 200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				called := false
				h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { called = true }), test.maxWait)
				all := takeAllTurns(h)
				free := time.AfterFunc(test.freed, func() { <-all })
				ctx, cancel := context.WithTimeout(t.Context(), test.canceled)
				defer cancel()
				synctest.Wait()
				began := time.Now()
				w := admitted(ctx, h)
				took := time.Since(began)
				if w.Code != test.status || took != test.took {
					t.Errorf("status %d after %v, want %d after %v", w.Code, took, test.status, test.took)
				}
				refused, retryAfter := test.status == 503, w.Header().Get("Retry-After")
				if called == refused || (retryAfter == "1") != refused {
					t.Errorf("the handler was called: %v; Retry-After is %q", called, retryAfter)
				}
				synctest.Wait()
				want, stillTaken := cap(all)-1, free.Stop()
				if stillTaken {
					want++
				}
				if len(all) != want {
					t.Errorf("%d turns are taken afterwards, want %d", len(all), want)
				}
			})
		})
	}
}

// On one processor, a request runs before the yield that would end its turn.
func TestAdmitKeepsTheOrderOfArrival(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		var order []int
		var mu sync.Mutex
		h := Admit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			order = append(order, int(r.ContentLength))
		}), time.Second)
		all := takeAllTurns(h)
		const requests = 20
		for i := range int64(requests) {
			go h.ServeHTTP(httptest.NewRecorder(), &http.Request{URL: &url.URL{}, ContentLength: i})
			synctest.Wait()
		}
		<-all
		synctest.Wait()
		if len(order) != requests || !slices.IsSorted(order) {
			t.Errorf("the requests ran in the order %v", order)
		}
	})
}

// A stream, a long poll and a hijacked connection all keep their handler waiting.
func TestAdmitDoesNotLimitRequestsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Hour) }), time.Second)
		began := time.Now()
		var requests sync.WaitGroup
		for range 1000 {
			requests.Go(func() {
				w := admitted(t.Context(), h)
				took := time.Since(began)
				if w.Code != http.StatusOK || took != time.Hour {
					t.Errorf("status %d after %v", w.Code, took)
				}
			})
		}
		requests.Wait()
	})
}

// Flush, Hijack and the deadlines of a ResponseController need the server's own writer.
func TestAdmitPassesOnTheWriterAndTheRequest(t *testing.T) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	same := false
	Admit(http.HandlerFunc(func(gotW http.ResponseWriter, gotR *http.Request) { same = gotW == w && gotR == r }), 0).ServeHTTP(w, r)
	if !same {
		t.Error("the handler did not get the original writer and request")
	}
}

func TestAdmitPassesOnAPanicAndLosesNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), time.Second)
		serve := func() (recovered any) {
			defer func() { recovered = recover() }()
			admitted(t.Context(), h)
			return nil
		}
		for i := range 2 * turnsPerCPU * runtime.GOMAXPROCS(0) {
			got := serve()
			if got != http.ErrAbortHandler {
				t.Fatalf("request %d panicked with %v", i, got)
			}
		}
	})
}

// On one processor, each yield of the test is one pass of the run queue.
func TestAdmitStartsAFewRequestsInEachPassOfTheRunQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const crowd = 1000
		var started atomic.Int32
		h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			started.Add(1)
			time.Sleep(time.Second)
		}), time.Second)
		all := takeAllTurns(h)
		var requests sync.WaitGroup
		for range crowd {
			requests.Go(func() { admitted(t.Context(), h) })
		}
		synctest.Wait()
		for range cap(all) {
			<-all
		}
		passes := 0
		for ; started.Load() < crowd; passes++ {
			runtime.Gosched()
		}
		requests.Wait()
		if passes < crowd/turnsPerCPU/2 {
			t.Errorf("%d requests have started within %d passes", crowd, passes)
		}
	})
}

// In virtual time, the handler is cheap however slow the machine is.
func TestAdmitDoesNotLimitCheapRequests(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), 0)
		for i := range 100 * turnsPerCPU {
			w := admitted(t.Context(), h)
			if w.Code != http.StatusOK {
				t.Fatalf("request %d has status %d", i, w.Code)
			}
		}
	})
}

// On one processor, no turn ends unless the test is preempted, which happens only once in many requests.
func TestAdmitLimitsRequestsThatComputeWithoutWaiting(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		for began := time.Now(); time.Since(began) < cheapRequest; {
		}
	}), 0)
	for range 100 * turnsPerCPU {
		w := admitted(t.Context(), h)
		if w.Code == http.StatusServiceUnavailable {
			return
		}
	}
	t.Error("no request was refused")
}

func TestAdmitFollowsGOMAXPROCS(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	synctest.Test(t, func(t *testing.T) {
		h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), time.Second)
		for _, processors := range []int{1, 3} {
			previous := takeAllTurns(h)
			waiting := make(chan int)
			go func() { waiting <- admitted(t.Context(), h).Code }()
			synctest.Wait()
			runtime.GOMAXPROCS(processors)
			current := h.(*admission).currentTurns()
			if cap(current) != processors*turnsPerCPU {
				t.Errorf("%d processors have %d turns", processors, cap(current))
			}
			<-previous
			status := <-waiting
			if status != http.StatusOK {
				t.Errorf("the request that waited during the change has status %d", status)
			}
		}
	})
}

func BenchmarkAdmit(b *testing.B) {
	h := Admit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), time.Second)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	b.ReportAllocs()
	for b.Loop() {
		h.ServeHTTP(w, r)
	}
}
