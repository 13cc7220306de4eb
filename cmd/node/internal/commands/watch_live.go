package commands

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
)

// liveTick is the redraw interval while nothing changes. Redrawing updates the elapsed time and
// adapts to a resized terminal.
const liveTick = time.Second

// live displays watch results in place on a terminal. It is not safe for concurrent use.
type live struct {
	// node is the URL of the node whose stream is open, or "". The watch's goroutine sets it.
	node   atomic.Value
	screen *term.Screen
	view   liveView
	// count is the number of results after which to exit. Zero means no limit.
	count uint64
}

// watchItem is an event or error yielded by a watch.
type watchItem struct {
	event api.Event
	err   error
}

// follow displays results until the watch ends, and leaves the last one on the terminal. An
// interrupt is the normal way to stop, not an error.
func (l *live) follow(ctx context.Context, watch watcher) error {
	var feeder sync.WaitGroup
	defer feeder.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	items := make(chan watchItem)
	feeder.Go(func() {
		defer close(items)
		l.feed(ctx, watch, items)
	})
	defer l.screen.End()
	if err := l.screen.Begin(); err != nil {
		return err
	}
	if err := l.show(items); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// feed forwards watch events to items until the watch ends or ctx is done.
func (l *live) feed(ctx context.Context, watch watcher, items chan<- watchItem) {
	for event, err := range watch(ctx, client.OnConnect(func(address string) { l.node.Store(address) })) {
		select {
		case items <- watchItem{event, err}:
		case <-ctx.Done():
			return
		}
	}
}

// show redraws on each event and tick, until it has shown count results or the watch ends.
func (l *live) show(items <-chan watchItem) error {
	ticks := time.NewTicker(liveTick)
	defer ticks.Stop()
	for shown := uint64(0); ; {
		l.view.node, _ = l.node.Load().(string)
		if err := l.screen.Draw(&l.view, time.Now()); err != nil || (shown > 0 && shown == l.count) {
			return err
		}
		select {
		case <-ticks.C:
		case item, more := <-items:
			if !more || item.err != nil {
				return item.err
			}
			l.view.update(item.event, time.Now())
			shown++
		}
	}
}
