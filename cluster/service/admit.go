package service

import (
	"context"
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"example.com/gstate/internal/serve/httpserver"
)

const (
	// turnsPerCPU is how many requests may start, for each CPU, in one pass of Go's run queue.
	turnsPerCPU = 8
	// cheapRequest is the duration below which a request gives its turn back. Refusing such a request would
	// cost nearly as much as serving it.
	cheapRequest = 250 * time.Microsecond
)

// Admit returns a handler that passes requests to next only as fast as the CPUs finish earlier work. Without it, a
// server that gets more requests than it can serve fills Go's run queue. The node waits in that queue too, so its
// writes become slow and it can lose locks.
//
// A request that cannot start yet blocks outside the run queue, in the order of arrival. If maxWait passes or its
// context ends first, it gets status 503 with the header Retry-After, and next is not called. Under a lasting
// overload, most requests wait for nearly maxWait, so keep that well below the clients' timeouts. If maxWait is zero
// or negative, no request waits, and even a short burst is partly refused.
//
// Admit limits how fast requests start, not how many are in progress. A request has a turn until the goroutines that
// were runnable at its start have run, or until it returns if that takes under 0.25 ms. There are 8 turns for
// each of the current GOMAXPROCS. A process with spare CPU time therefore refuses nothing that may wait. A request that
// blocks, streams, hijacks its connection or panics holds up no other, and next gets the original ResponseWriter and Request.
//
// Each call of Admit has its own turns, so wrap one router rather than each route. The probes of [Run], which are
// /healthz, /readyz, /healthz/node and /readyz/node, need no turn. Leave any other health probes outside. The admin API is
// outside [Service].Mux, so Admit limits it only as [Options].Middleware. Admit has these limits:
//
//   - Computations that do not come from requests lengthen the turns too. While they keep all CPUs busy, Admit can
//     refuse requests that the service could have served.
//   - Under an overload, the run queue is about 8 times as long as one request computes. Admit therefore does little for
//     requests that compute for more than 100 ms.
//   - Admit does not limit the later work of a stream or a hijacked connection.
//
// In those cases, limit the computations with a semaphore, as docs/overload.md shows.
func Admit(next http.Handler, maxWait time.Duration) http.Handler {
	return &admission{next: next, maxWait: maxWait}
}

// admission is the handler that Admit returns.
type admission struct {
	next    http.Handler
	maxWait time.Duration
	// turns is nil before the first request.
	turns atomic.Pointer[turns]
}

func (a *admission) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	unlimited := httpserver.IsProbe(r.URL.Path) || r.Context().Value(unlimitedKey{}) != nil
	if unlimited {
		a.next.ServeHTTP(w, r)
		return
	}
	turns := a.currentTurns()
	admitted := turns.take(r.Context(), a.maxWait)
	if !admitted {
		// A canceled request needs this status too, because its client may still be there, and would get 200.
		w.Header().Set("Retry-After", "1")
		http.Error(w, "the service is short of CPU time", http.StatusServiceUnavailable)
		return
	}
	var ended atomic.Bool
	end := func() {
		endedBefore := ended.Swap(true)
		if !endedBefore {
			<-turns
		}
	}
	go func() { // it waits for nothing but a CPU
		if !ended.Load() {
			runtime.Gosched()
			end()
		}
	}()
	began := time.Now()
	a.next.ServeHTTP(w, r)
	// Other requests keep their turns after they return. Those that never wait run one after another on each CPU, so
	// they would always find a free turn, however many more were behind them in the run queue.
	took := time.Since(began)
	if took < cheapRequest {
		end()
	}
}

// currentTurns returns turns that fit GOMAXPROCS, which Go changes with a container's CPU limit. Requests that
// have or await one of the previous turns continue with those.
func (a *admission) currentTurns() turns {
	count := turnsPerCPU * runtime.GOMAXPROCS(0)
	for {
		current := a.turns.Load()
		if current != nil && cap(*current) == count {
			return *current
		}
		a.turns.CompareAndSwap(current, new(make(turns, count)))
	}
}

// turns has one element for each turn that is taken.
type turns chan struct{}

// take waits for a turn, and reports whether it got one before maxWait had passed or ctx was done.
func (t turns) take(ctx context.Context, maxWait time.Duration) bool {
	select {
	case t <- struct{}{}:
		return true
	default:
	}
	limit := time.NewTimer(maxWait)
	defer limit.Stop()
	select {
	case t <- struct{}{}:
		return true
	case <-limit.C:
	case <-ctx.Done():
	}
	return false
}
