// Package runqueue fills Go's run queue in the process that imports it, as an overloaded service does.
// The harness starts and ends the load through a [Control] file. The package is linked into the processes
// under test, so it imports nothing of the harness or the library.
package runqueue

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// FaultName is the name of the fault that fills run queues.
const FaultName = "run-queue"

// Processors is the GOMAXPROCS of a process under load. It is fixed, so that a Load gives the same queue on any machine.
const Processors = 2

// Load describes goroutines that are always runnable. If they yield, the queue is Goroutines*Turn/Processors long.
type Load struct {
	Goroutines int
	// Turn is how long a goroutine keeps its processor before it yields.
	Turn time.Duration
	// NoYield makes each goroutine run until it is preempted.
	NoYield bool
	// Spin makes a turn use a CPU. Otherwise the thread sleeps without releasing its processor.
	Spin bool
	// Allocate is the number of bytes that each turn allocates.
	Allocate int
	// Limited makes each turn wait for a semaphore of Processors, as docs/overload.md advises, instead of yielding.
	Limited bool
}

// run applies the load until ctx is done. It passes the duration of one yield to measured, unless the load ends first.
func (l Load) run(ctx context.Context, measured func(wait time.Duration)) {
	var running sync.WaitGroup
	var garbage atomic.Pointer[[]byte] // moves the allocations to the heap
	semaphore := make(chan struct{}, Processors)
	for range l.Goroutines {
		running.Go(func() {
			runtime.Gosched() // a new goroutine would otherwise run before those that already wait
			for ctx.Err() == nil {
				if l.Allocate > 0 {
					garbage.Store(new(make([]byte, l.Allocate)))
				}
				l.takeTurn(semaphore)
			}
		})
	}
	runtime.Gosched() // the first pass does no work
	began := time.Now()
	runtime.Gosched()
	if ctx.Err() == nil {
		measured(time.Since(began))
	}
	running.Wait()
}

// Compute keeps the caller's processor for d without using a CPU. Like a computation, it does not yield, but can be preempted.
func Compute(d time.Duration) {
	for ; d > 0; d -= time.Millisecond {
		holdProcessor(min(d, time.Millisecond))
	}
}

func (l Load) takeTurn(semaphore chan struct{}) {
	if l.Limited {
		semaphore <- struct{}{}
		defer func() { <-semaphore }()
	}
	if l.Spin {
		for began := time.Now(); time.Since(began) < l.Turn; {
		}
	} else {
		holdProcessor(l.Turn)
	}
	if !l.NoYield && !l.Limited {
		runtime.Gosched()
	}
}
