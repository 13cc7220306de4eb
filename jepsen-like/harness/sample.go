package harness

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/internal/wait"
)

const (
	// samplePeriod is the interval between status samples: a third of the shortest election.
	samplePeriod = 100 * time.Millisecond
	// An idle run takes one sample in idleSampleStride.
	idleSampleStride = 50
	// Each node is asked for its goroutine count at one sample in goroutineSampleStride.
	goroutineSampleStride = 10
	// sampleTimeout limits a status request, so that the time of a sample is known.
	sampleTimeout = samplePeriod / 2
)

// Sample is the status of all nodes at one moment. They are polled concurrently so that their
// revisions can be compared.
type Sample struct {
	// Time is when the requests were sent, as in history.Event.
	Time time.Duration `json:"time_ns"`
	// Statuses omits the nodes that did not respond in time.
	Statuses map[string]client.Status `json:"statuses"`
}

// measured is a cluster that can measure its nodes' resource usage.
type measured interface {
	Usage(id string) history.Usage
}

// watchNodes takes samples until ctx is done, and records what the checkers need in the history.
func (h *Harness) watchNodes(ctx context.Context) {
	ticks := time.NewTicker(samplePeriod)
	defer ticks.Stop()
	ids, goroutines := h.nodes(), map[string]int{}
	for n := 0; wait.On(ctx, ticks.C); n++ {
		if h.idle() && n%idleSampleStride > 0 {
			continue
		}
		starts := h.starts()
		sample := h.sample(ctx)
		h.samples = append(h.samples, sample)
		h.look(sample, starts, goroutines)
		if _, ok := h.cluster.(measured); ok && n%goroutineSampleStride < len(ids) {
			h.count(ctx, ids[n%goroutineSampleStride], goroutines)
		}
	}
}

// count updates a node's goroutine count if the node responds in time.
func (h *Harness) count(ctx context.Context, id string, goroutines map[string]int) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	if count, err := h.client.Goroutines(ctx, id); err == nil {
		goroutines[id] = count
	}
}

func (h *Harness) starts() map[string]int {
	starts := map[string]int{}
	for _, id := range h.nodes() {
		starts[id] = h.cluster.Starts(id)
	}
	return starts
}

// look records the statuses of the nodes that did not restart during the sample.
func (h *Harness) look(sample Sample, starts, goroutines map[string]int) {
	for _, id := range h.nodes() {
		status, answered := sample.Statuses[id]
		if !answered || starts[id] == 0 || starts[id] != h.cluster.Starts(id) {
			continue
		}
		seen := history.Sample{Role: status.Role, Term: status.Term, TreeRevision: status.Revision, Digest: status.Digest}
		if m, ok := h.cluster.(measured); ok {
			seen.Usage = m.Usage(id)
		}
		seen.Start, seen.Goroutines = starts[id], goroutines[id]
		h.recorder.Look(id, seen)
	}
}

// sample polls all nodes, waiting at most sampleTimeout.
func (h *Harness) sample(ctx context.Context) Sample {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	s := Sample{Time: h.recorder.Elapsed(), Statuses: map[string]client.Status{}}
	var lock sync.Mutex
	var asking sync.WaitGroup
	for _, id := range h.nodes() {
		asking.Go(func() {
			status, err := h.client.Status(ctx, id)
			if err != nil {
				return
			}
			lock.Lock()
			defer lock.Unlock()
			s.Statuses[id] = status
		})
	}
	asking.Wait()
	return s
}
