package harness

import (
	"context"
	"math"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/internal/wait"
)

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
