package main

import (
	"errors"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
)

// admit is service.Admit. It is nil in a build against another commit, which may lack that function.
var admit func(next http.Handler, maxWait time.Duration) http.Handler

// serveRequests serves HTTP at address until the process ends. It does not block.
func serveRequests(address string, config protocol.Handler) error {
	var handler http.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runqueue.Compute(config.Cost) })
	if config.MaxWait > 0 {
		if admit == nil {
			return errors.New("this build has no service.Admit")
		}
		handler = admit(handler, config.MaxWait)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	go func() { exit(http.Serve(listener, handler)) }()
	return nil
}

// longestWait is the longest wait in the run queue that measure has seen.
type longestWait struct{ nanoseconds atomic.Int64 }

func (w *longestWait) get() time.Duration { return time.Duration(w.nanoseconds.Load()) }

// measure times one yield in each period, until the process ends.
func (w *longestWait) measure() {
	for range time.Tick(period) {
		began := time.Now()
		runtime.Gosched()
		w.nanoseconds.Store(int64(max(w.get(), time.Since(began))))
	}
}
