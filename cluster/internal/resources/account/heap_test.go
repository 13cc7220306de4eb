package account

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/reads/appliedtest"
)

// fakeHeap is a heap that counts its readings, and is collected whenever it is resized.
type fakeHeap struct {
	live, reads atomic.Int64
	collections atomic.Uint64
}

func (h *fakeHeap) read() (int64, uint64) {
	h.reads.Add(1)
	return h.live.Load(), h.collections.Load()
}

func (h *fakeHeap) resize(live int64) {
	synctest.Wait()
	h.live.Store(live)
	h.collections.Add(1)
}

// withHeapLimit runs a test with an idle account of 80 MiB, whose heap limit is 100 MiB.
func withHeapLimit(t *testing.T, test func(t *testing.T, a *Account, heap *fakeHeap)) {
	synctest.Test(t, func(t *testing.T) {
		a, heap := New(80*mib, appliedtest.NewLog(t).Applied), new(fakeHeap)
		a.mu.heap.read = heap.read
		go a.Run(t.Context(), MonitorOptions{StateLimit: mib, HeapLimit: 100 * mib, Log: hclog.NewNullLogger()})
		time.Sleep(time.Minute)
		test(t, a, heap)
	})
}

func TestIdleAccountDoesNotPollTheHeap(t *testing.T) {
	withHeapLimit(t, func(t *testing.T, a *Account, heap *fakeHeap) {
		mustReserve(t, a.Begin(), mib).End()
		sheddable(mustReserve(t, a.Begin(), SmallJob))
		time.Sleep(time.Second)
		heap.reads.Store(0)
		if time.Sleep(time.Minute); heap.reads.Load() > 0 {
			t.Errorf("the heap was read %d times in an idle minute", heap.reads.Load())
		}
	})
}

func TestBusyAccountReadsTheHeapTwicePerRoundAtMost(t *testing.T) {
	withHeapLimit(t, func(t *testing.T, a *Account, heap *fakeHeap) {
		const rounds, callsPerRound = 10, 50
		heap.reads.Store(0)
		for range rounds * callsPerRound {
			mustReserve(t, a.Begin(), mib).End()
			time.Sleep(checkInterval / callsPerRound)
		}
		if reads := heap.reads.Load(); reads < rounds || reads > 2*(rounds+1) {
			t.Errorf("the heap was read %d times in %d rounds", reads, rounds)
		}
	})
}

func TestFirstCallAfterAPauseSeesTheHeap(t *testing.T) {
	const bytes = 20 * mib
	for name, fits := range map[string]func(*Account) bool{
		"Stats":      func(a *Account) bool { return a.Stats().Capacity >= bytes },
		"TryReserve": func(a *Account) bool { return a.Begin().TryReserve(Queries, bytes) },
		"Retain":     func(a *Account) bool { return a.Begin().Retain(bytes) == nil },
		"AdmitWrite": func(a *Account) bool { return a.AdmitWrite(bytes) == nil },
	} {
		withHeapLimit(t, func(t *testing.T, a *Account, heap *fakeHeap) {
			for _, live := range []int64{95 * mib, mib} {
				heap.resize(live)
				time.Sleep(2 * checkInterval)
				if got := fits(a); got != (live == mib) {
					t.Errorf("%s with a heap of %d: fits = %v", name, live, got)
				}
			}
		})
	}
}

func TestGrowingHeapShedsAnIdleWatch(t *testing.T) {
	withHeapLimit(t, func(t *testing.T, a *Account, heap *fakeHeap) {
		j := a.Begin()
		if err := j.Retain(40 * mib); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		watch := sheddable(j)
		time.Sleep(time.Minute)
		heap.resize(130 * mib)
		if time.Sleep(checkInterval + 1); watch.Err() == nil {
			t.Error("the watch was not shed within one round")
		}
	})
}

func TestFullHeapNeitherRefusesNorShedsAPromise(t *testing.T) {
	withHeapLimit(t, func(t *testing.T, a *Account, heap *fakeHeap) {
		promise, retained := a.Begin(), a.Begin()
		if err := errors.Join(promise.Promise(20*mib, 20*mib), retained.Promise(20*mib, 5*mib)); err != nil {
			t.Fatal(err)
		}
		promised, watch := sheddable(promise), sheddable(retained)
		heap.resize(130 * mib)
		if time.Sleep(time.Second); promised.Err() != nil || watch.Err() == nil {
			t.Fatalf("the promise has %v, and the other watch %v", promised.Err(), watch.Err())
		}
		for _, test := range []struct {
			name string
			err  error
			fits bool
		}{
			{"a larger promise", promise.Promise(40*mib, 40*mib), true},
			{"a promise beyond the share of watches", promise.Promise(60*mib, 60*mib), false},
			{"the use of the promised memory", promise.Retain(40 * mib), false},
			{"a watch within the least capacity", a.Begin().Retain(6 * mib), true},
			{"a watch beyond it", a.Begin().Retain(mib), false},
		} {
			if (test.err == nil) != test.fits {
				t.Errorf("%s: %v", test.name, test.err)
			}
		}
		if request := a.Begin(); !request.TryReserve(Queries, 4*mib) || request.TryReserve(Queries, 1) {
			t.Errorf("the promise has changed the room for requests: %+v", a.Stats())
		}
		if promise.End(); a.Stats().Capacity != 10*mib {
			t.Errorf("after the promise: %+v", a.Stats())
		}
	})
}

func TestPromiseIsShedWhenTheEstimatesExceedTheCapacity(t *testing.T) {
	withHeapLimit(t, func(t *testing.T, a *Account, heap *fakeHeap) {
		j := a.Begin()
		if err := j.Promise(40*mib, 40*mib); err != nil {
			t.Fatal(err)
		}
		watch := sheddable(j)
		a.Begin().Record(Snapshots, 60*mib)
		if time.Sleep(time.Second); watch.Err() == nil {
			t.Errorf("the watch was not shed: %+v", a.Stats())
		}
	})
}
