package harness

import (
	"context"
	"math"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/wait"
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
		starts := map[string]int{}
		for _, id := range ids {
			starts[id] = h.cluster.Starts(id)
		}
		sample := h.sample(ctx)
		h.samples = append(h.samples, sample)
		h.look(sample, starts, goroutines)
		if _, ok := h.cluster.(measured); ok && n%goroutineSampleStride < len(ids) {
			id := ids[n%goroutineSampleStride]
			asking, cancel := context.WithTimeout(ctx, sampleTimeout)
			if count, err := h.client.Goroutines(asking, id); err == nil {
				goroutines[id] = count
			}
			cancel()
		}
	}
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

// feedTimeout is how long the change feed readers may take to reach the final revision.
const feedTimeout = 10 * time.Second

// wholeTree are the parameters of a watch of every change in the tree.
var wholeTree = url.Values{"query": {`"$value"`}, "every": {"true"}, "only-changes": {"true"}}

// feeds runs one change feed reader per node.
type feeds struct {
	*Harness
	start   time.Time
	readers []*feedReader
	// target is the final revision, at which the readers stop.
	target atomic.Uint64
	stop   context.CancelFunc
	done   sync.WaitGroup
}

// feedReader reads the change feed, from its own node if possible.
type feedReader struct {
	feed history.Feed
	// order lists the nodes in order of preference.
	order []string
	// seen is the newest revision received.
	seen uint64
}

// startFeeds starts a reader for each node.
func (h *Harness) startFeeds(ctx context.Context) *feeds {
	ctx, stop := context.WithCancel(ctx)
	f := &feeds{Harness: h, start: time.Now(), stop: stop}
	f.target.Store(math.MaxUint64)
	ids := h.nodes()
	for i, id := range ids {
		one := &feedReader{feed: history.Feed{Name: id}, order: append(ids[i:len(ids):len(ids)], ids[:i]...)}
		f.readers = append(f.readers, one)
		f.done.Go(func() { f.follow(ctx, one) })
	}
	return f
}

// end waits up to feedTimeout for the readers to reach revision, and returns their feeds.
func (f *feeds) end(revision uint64) []history.Feed {
	f.target.Store(revision)
	enough := time.AfterFunc(feedTimeout, f.stop)
	f.done.Wait()
	enough.Stop()
	f.stop()
	var all []history.Feed
	for _, one := range f.readers {
		all = append(all, one.feed)
	}
	return all
}

// follow reads the feed until the target revision, resuming on another node when necessary. It
// tries its own node first whenever a stream ends, so that each node is read after each of its
// faults, while another node often has the changes that this one lost.
func (f *feeds) follow(ctx context.Context, one *feedReader) {
	for {
		for _, node := range one.order {
			if f.readFrom(ctx, one, node) {
				break
			}
		}
		if one.seen >= f.target.Load() || !wait.For(ctx, retryPause) {
			return
		}
	}
}

// readFrom reads from one node until the stream ends or reaches the target. It reports whether any
// event arrived.
func (f *feeds) readFrom(ctx context.Context, one *feedReader, node string) (received bool) {
	stream, err := f.client.Watch(ctx, node, wholeTree, one.seen)
	if err != nil {
		return false
	}
	defer stream.Close()
	// A stream that has seen only the empty tree also starts from scratch.
	fresh := one.seen == 0
	for one.seen < f.target.Load() {
		event, err := stream.Next()
		if err != nil {
			return received
		}
		one.learn(event, node, fresh, time.Since(f.start))
		received, fresh = true, false
	}
	return received
}

// learn records an event, unless it only marks progress. The first event of a fresh stream has the
// whole tree.
func (one *feedReader) learn(event client.Event, node string, fresh bool, at time.Duration) {
	news := history.News{Time: at, Node: node, Revision: event.Revision}
	switch {
	case event.Name == client.ErrorEvent:
		return
	case event.Name == "" && (event.Reset || fresh):
		news.Gap, news.Whole = true, event.Result
		one.feed.News = append(one.feed.News, news)
	case event.Name == "" && (len(event.Changes) > 0 || event.Revision != one.seen):
		news.Changes, news.Reasons = event.Changes, event.Reasons
		one.feed.News = append(one.feed.News, news)
	}
	one.seen = event.Revision
}
