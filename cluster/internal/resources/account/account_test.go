package account

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
)

const mib = 1 << 20

func mustReserve(t *testing.T, j *Job, bytes int64) *Job {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := j.Reserve(ctx, Queries, bytes); err != nil {
		t.Error(err)
	}
	return j
}

// TestGrowingJobsAllFinishWithinTheBound checks the package's invariant with jobs that reserve in
// several steps, some of them more than the capacity.
func TestGrowingJobsAllFinishWithinTheBound(t *testing.T) {
	const capacity, steps, largestStep, jobs = 8 * mib, 4, 3 * mib, 100
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			a := New(capacity, nil)
			var running sync.WaitGroup
			for i := range uint64(jobs) {
				running.Go(func() {
					random, j := rand.New(rand.NewPCG(seed, i)), a.Begin()
					defer j.End()
					for range steps {
						time.Sleep(time.Duration(random.IntN(50)) * time.Millisecond)
						mustReserve(t, j, random.Int64N(largestStep))
						if used := a.Stats().Used.Total(); used > capacity+steps*largestStep+jobs*SmallJob/8 {
							t.Errorf("seed %d: %d bytes are reserved", seed, used)
						}
						if random.IntN(4) == 0 {
							j.Release(Queries, random.Int64N(largestStep))
						}
					}
				})
			}
			running.Wait()
			if s := a.Stats(); s.Used != (Usage{}) || s.Waiting > 0 || a.mu.jobs.Len() > 0 || a.mu.overdrawn != nil {
				t.Errorf("seed %d: at the end: %+v", seed, s)
			}
		})
	}
}

func TestWaitingJobsAreServedByAgeAndSmallOnesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(mib, nil)
		blocker := mustReserve(t, a.Begin(), 2*mib)
		jobs, served := []*Job{a.Begin(), a.Begin(), a.Begin()}, make(chan int, 3)
		for _, i := range []int{2, 0, 1} {
			go func() {
				defer mustReserve(t, jobs[i], mib).End()
				served <- i
				time.Sleep(time.Second)
			}()
			synctest.Wait()
		}
		began := time.Now()
		mustReserve(t, a.Begin(), SmallJob).End()
		if time.Since(began) > 0 || len(served) > 0 || a.Stats().Waiting != 3 {
			t.Errorf("a small job waited %v, and %d large ones did not", time.Since(began), len(served))
		}
		blocker.End()
		if order := []int{<-served, <-served, <-served}; order[2] != 2 || !slices.Contains(order[:2], 0) {
			t.Errorf("the jobs were served in the order %v", order)
		}
		time.Sleep(time.Minute)
	})
}

func TestJobWaitsForRunningOnesInsteadOfOverdrawing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, began := New(4*mib, nil), time.Now()
		time.AfterFunc(time.Second, mustReserve(t, a.Begin(), 3*mib).End)
		if mustReserve(t, a.Begin(), 5*mib); time.Since(began) != time.Second || a.Stats().Used.Total() != 5*mib {
			t.Errorf("after %v: %+v", time.Since(began), a.Stats())
		}
	})
}

func TestCancelledWaitIsBusyAndLetsTheNextJobPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(4*mib, nil)
		first := mustReserve(t, a.Begin(), 2*mib)
		mustReserve(t, a.Begin(), 2*mib)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := a.Begin().Reserve(ctx, Bodies, mib); !errors.Is(err, errs.ErrBusy) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the error is %v", err)
		}
		first.End()
		mustReserve(t, a.Begin(), mib)
		if s := a.Stats(); s.Used.Total() != 3*mib || s.Rejected != 1 || s.Waiting != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestWatchesKeepToTheirShare(t *testing.T) {
	a := New(3*mib, nil)
	large, late := a.Begin(), a.Begin()
	if err := errors.Join(large.Retain(2*mib), late.Retain(SmallJob)); err != nil {
		t.Fatal(err)
	}
	if err := late.Retain(SmallJob + 1); !errors.Is(err, errs.ErrBusy) || late.Held(Watches) != SmallJob {
		t.Errorf("beyond the share: error %v, %d bytes held", err, late.Held(Watches))
	}
	if err := errors.Join(large.Retain(mib), late.Retain(mib)); err != nil {
		t.Error(err)
	}
}

func TestEndedJobHoldsNothing(t *testing.T) {
	a := New(mib, nil)
	j := a.Begin()
	j.End()
	j.Record(Snapshots, mib)
	mustReserve(t, j, 2*mib)
	if s := a.Stats(); s.Used.Total() != 0 || a.mu.jobs.Len() != 0 || a.mu.overdrawn != nil {
		t.Errorf("%+v", s)
	}
}

func TestBodiesHaveAShareThatReadersCannotTake(t *testing.T) {
	a := New(8*mib, nil)
	mustReserve(t, a.Begin(), 9*mib)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	if err := a.Begin().Reserve(expired, Bodies, mib); err != nil {
		t.Errorf("within the share: %v", err)
	}
	if err := a.Begin().Reserve(expired, Bodies, mib); !errors.Is(err, errs.ErrBusy) {
		t.Errorf("beyond the share: %v", err)
	}
}
