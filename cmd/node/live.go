package main

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"time"
)

// liveTick is the redraw interval while nothing changes. Redrawing updates the elapsed time and
// adapts to a resized terminal.
const liveTick = time.Second

// live displays watch results in place on a terminal. It is not safe for concurrent use.
type live struct {
	nodes  *client
	screen *screen
	view   liveView
	// count is the number of results after which to exit. Zero means no limit.
	count uint64
}

// watchItem is an event or error yielded by a watch.
type watchItem struct {
	event apiResponse
	err   error
}

// follow displays results until the watch ends, and leaves the last one on the terminal. An
// interrupt is the normal way to stop, not an error.
func (l *live) follow(ctx context.Context, query url.Values) error {
	var feeding sync.WaitGroup
	defer feeding.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	arrivals := make(chan watchItem)
	feeding.Go(func() {
		defer close(arrivals)
		l.feed(ctx, query, arrivals)
	})
	defer l.screen.end()
	if err := l.screen.begin(); err != nil {
		return err
	}
	if err := l.show(arrivals); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// feed forwards watch events to arrivals until the watch ends or ctx is done.
func (l *live) feed(ctx context.Context, query url.Values, arrivals chan<- watchItem) {
	for event, err := range l.nodes.watch(ctx, query) {
		select {
		case arrivals <- watchItem{event, err}:
		case <-ctx.Done():
			return
		}
	}
}

// show redraws on each event and tick, until it has shown count results or the watch ends.
func (l *live) show(arrivals <-chan watchItem) error {
	ticks := time.NewTicker(liveTick)
	defer ticks.Stop()
	for shown := uint64(0); ; {
		l.view.node = l.nodes.streamsFrom()
		if err := l.screen.draw(&l.view, time.Now()); err != nil || (shown > 0 && shown == l.count) {
			return err
		}
		select {
		case <-ticks.C:
		case came, more := <-arrivals:
			if !more || came.err != nil {
				return came.err
			}
			l.view.update(came.event, time.Now())
			shown++
		}
	}
}
