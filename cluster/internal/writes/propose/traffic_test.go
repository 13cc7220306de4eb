package propose

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

const (
	modelFlush     = 2 * time.Millisecond
	modelRoundTrip = 200 * time.Microsecond
	modelCommit    = modelFlush + modelRoundTrip
)

// modelLeader is a Proposer whose Raft flushes one entry at a time.
type modelLeader struct {
	*Proposer
	t     *testing.T
	flush time.Duration
	// flushed is when the disk is free again.
	flushed time.Time
	answers []protocol.Answer
}

type delayedFuture struct {
	raft.ApplyFuture
	committed time.Time
	answers   []protocol.Answer
}

func (f delayedFuture) Response() any { return fsm.Applied{Answers: f.answers} }

func (f delayedFuture) Error() error {
	time.Sleep(time.Until(f.committed))
	return nil
}

func (l *modelLeader) Apply([]byte, time.Duration) raft.ApplyFuture {
	l.flushed = time.Now().Add(max(time.Until(l.flushed), 0) + l.flush)
	return delayedFuture{committed: l.flushed.Add(modelRoundTrip), answers: l.answers}
}

func startModelLeader(t *testing.T, flush time.Duration) *modelLeader {
	l := &modelLeader{t: t, flush: flush, answers: make([]protocol.Answer, batchWindowCommands)}
	l.Proposer = New(l, func() time.Duration { return modelRoundTrip })
	var running sync.WaitGroup
	running.Go(func() { l.Run(t.Context()) })
	running.Go(l.Collect)
	t.Cleanup(running.Wait)
	return l
}

// write returns the latency of one command.
func (l *modelLeader) write() time.Duration {
	began := time.Now()
	if _, err := l.Propose(context.Background(), [][]byte{Resolve(1, 1)}); err != nil {
		l.t.Error(err)
	}
	return time.Since(began)
}

// arrive returns the latencies of writes that start at random times, in that order.
func (l *modelLeader) arrive(writes, perSecond int) []time.Duration {
	var writers sync.WaitGroup
	random, latencies := rand.New(rand.NewPCG(1, 2)), make([]time.Duration, writes)
	for i := range latencies {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second) / float64(perSecond)))
		writers.Go(func() { latencies[i] = l.write() })
	}
	writers.Wait()
	return latencies
}

// loop returns the mean interval between the writes of the slowest of some looping writers. Each pauses
// for between half of pause and all of it.
func (l *modelLeader) loop(count, writes int, pause time.Duration) time.Duration {
	var writers sync.WaitGroup
	began := time.Now()
	for i := range count {
		writers.Go(func() {
			for range writes {
				time.Sleep(pause - pause*time.Duration(i)/time.Duration(2*count))
				l.write()
			}
		})
	}
	writers.Wait()
	return time.Since(began) / time.Duration(writes)
}

func TestIndependentWritersWaitOnlyForTheGroupInFlight(t *testing.T) {
	for _, perSecond := range []int{100, 500, 5000} {
		t.Run(fmt.Sprint(perSecond), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := startModelLeader(t, modelFlush)
				l.loop(16, 20, modelRoundTrip)
				latencies := l.arrive(3000, perSecond)[1000:]
				var sum time.Duration
				for _, latency := range latencies {
					sum += latency
				}
				slices.Sort(latencies)
				mean, p99 := sum/time.Duration(len(latencies)), latencies[len(latencies)*99/100]
				t.Logf("mean %v, 99th percentile %v", mean, p99)
				if p99 > 2*modelCommit {
					t.Errorf("the 99th percentile is %v, want at most two commits of %v", p99, modelCommit)
				}
			})
		})
	}
}

func TestLoopingWritersShareEachCommit(t *testing.T) {
	for _, count := range []int{1, 2, 16, 64} {
		for _, pause := range []time.Duration{modelRoundTrip, modelFlush / 2, modelFlush * 3 / 4} {
			t.Run(fmt.Sprintf("%d writers pause for %v", count, pause), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := startModelLeader(t, modelFlush)
					l.arrive(500, 1000)
					l.loop(count, 50, pause)
					if got, want := l.loop(count, 50, pause), (modelCommit+pause)*21/20; got > want {
						t.Errorf("a writer completes a write every %v, want at most %v", got, want)
					}
				})
			})
		}
	}
}

func TestSequentialWriterJoinsEachSlowCommitBesideIndependentOnes(t *testing.T) {
	for _, flush := range []time.Duration{4 * time.Millisecond, 10 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			l := startModelLeader(t, flush)
			l.loop(1, 30, modelRoundTrip) // the leader learns its latency
			var others sync.WaitGroup
			defer others.Wait()
			others.Go(func() { l.arrive(3000, 2000) })
			if got, want := l.loop(1, 100, modelRoundTrip), (flush+modelRoundTrip+writerWait)*11/10; got > want {
				t.Errorf("with a flush of %v, the writer completes a write every %v, want at most %v", flush, got, want)
			}
		})
	}
}

// Looping writers on followers return near the end of a fast commit. If that ended the wait, they would never again
// share a commit with the leader's own writer, and so would stay late.
func TestArrivalsNearTheEndOfAFastCommitKeepTheWait(t *testing.T) {
	for commit, want := range map[time.Duration]bool{600 * time.Microsecond: true, time.Millisecond: true, modelCommit: false} {
		synctest.Test(t, func(t *testing.T) {
			w := batchWindow{roundTrip: func() time.Duration { return 0 }}
			if want {
				w.mu.score = maxScore // as after a burst of independent writes
			}
			for range 100 {
				w.arrived(1)
				w.proposed()
				time.Sleep(commit * 9 / 10)
				w.arrived(1)
				time.Sleep(commit / 10)
				w.completed(2, commit)
			}
			if _, timeout := w.wait(1, 1); (timeout != nil) != want {
				t.Errorf("after commits of %v, the next group waits: %v, want %v", commit, timeout != nil, want)
			}
		})
	}
}

// Omitting the wait on a mostly idle leader would shorten the tail of sparse writes, but these writers would then alternate.
func TestShortSequencesShareCommitsAfterSparseWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writes = 3
		l := startModelLeader(t, modelFlush)
		l.loop(1, 200, time.Second)
		time.Sleep(time.Second)
		if got, want := writes*l.loop(2, writes, modelRoundTrip), (writes+2)*(modelCommit+modelRoundTrip); got > want {
			t.Errorf("two writers take %v for %d writes each, want at most %v", got, writes, want)
		}
	})
}
