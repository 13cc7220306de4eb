package general

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/internal/wait"
)

const (
	// stallTimeout is how long a watch may lag behind a write when there are no faults.
	stallTimeout = checker.StaleMax
	// linger is how long a watcher waits for the last events otherwise.
	linger = 50 * time.Millisecond
	// historyWait is the least time for which a node waits for an unreachable member that may
	// have a part of the history: three of the harness's shortest election timeouts.
	historyWait = 600 * time.Millisecond
)

// watcher follows one query during an episode, on one node after another.
type watcher struct {
	*Workload
	episode string
	number  int
	calm    bool
	draw    *generator
	options Options
	// start is the revision at which the episode created its subtree.
	start uint64
	// over is closed after the last write of the episode.
	over <-chan struct{}
}

func (w *watcher) run(ctx context.Context) {
	if w.calm && w.number == 0 {
		w.stay(ctx)
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-w.over
		wait.For(ctx, linger)
		cancel()
	}()
	for ctx.Err() == nil {
		visit, leave := context.WithTimeout(ctx, w.interval()*time.Duration(pick(w.draw, 8, 25, 100)))
		w.follow(visit, true, func(client.Event) {})
		leave()
		// Changes accumulate meanwhile, and the next connection replays them.
		wait.For(ctx, w.interval()*time.Duration(pick(w.draw, 1, 1, 8)))
		if w.draw.oneIn(8) {
			w.options.Since = pick(w.draw, 0, w.start)
		}
	}
	<-done
}

// stay keeps one connection without progress marks, which would hide a lost wake-up,
// until the result is gone with the episode's subtree.
func (w *watcher) stay(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	exists := make(chan bool)
	go func() {
		defer close(exists)
		w.follow(ctx, false, func(e client.Event) { exists <- e.Exists })
	}()
	var timeout <-chan time.Time
	over, present := w.over, false
	for waiting := true; waiting && (over != nil || present); {
		select {
		case present, waiting = <-exists:
		case <-over:
			over, timeout = nil, time.After(stallTimeout)
		case <-timeout:
			w.record("", Step{Episode: w.episode, Watch: &Watch{Watcher: w.number, Stalled: true}})
			waiting = false
		}
	}
	cancel()
	for range exists {
	}
}

// follow records the events of one connection until it or ctx ends.
func (w *watcher) follow(ctx context.Context, progress bool, received func(client.Event)) {
	node, parameters := pick(w.draw, w.Nodes...), w.draw.watchParameters(w.options)
	if progress {
		parameters.Set("progress", "1s")
	}
	record := func(entry Watch) {
		entry.Watcher = w.number
		w.record(node, Step{Episode: w.episode, Watch: &entry})
	}
	opened, began := w.options, time.Now()
	stream, err := w.Client.Subscribe(ctx, node, parameters)
	if rejection, ok := errors.AsType[*client.Rejection](err); ok {
		record(Watch{Open: &opened})
		record(Watch{Name: client.ErrorEvent, Data: rejection.Problem})
		w.options.Since = 0
	}
	if err != nil {
		return
	}
	defer stream.Close()
	record(Watch{Open: &opened})
	for {
		name, data, err := stream.NextRaw()
		if err != nil {
			return
		}
		event, err := client.ParseEvent(name, data)
		if err != nil {
			data = []byte(`"not JSON"`)
		}
		record(Watch{Name: name, Data: data, Retained: (w.calm || w.KeepsHistory) && time.Since(began) < historyWait})
		w.options.Since = event.Revision
		received(event)
	}
}
