package web

import (
	"context"
	"fmt"
	"sync"

	"example.com/gstate/cluster/internal/writes/author"
)

// callerWatches enforces Config.MaxCallerWatches.
type callerWatches struct {
	// limit is 0 for none.
	limit int

	mu sync.Mutex
	// open counts the streams of each caller that has any.
	open map[string]int
}

// admit counts a stream of the named caller until release is called. Callers without a name cannot be told
// apart, so they have no limit.
func (w *callerWatches) admit(name string) (release func(), _ error) {
	if w.limit == 0 || name == "" {
		return func() {}, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.open[name] >= w.limit {
		return nil, fmt.Errorf("%w: the limit for one caller is %d (MaxCallerWatches, or --max-caller-watches for gstate run)", errWatches, w.limit)
	}
	w.open[name]++
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.open[name]--
		if w.open[name] == 0 {
			delete(w.open, name)
		}
	}, nil
}

// callerName returns the name of the request's caller, or "".
func (c *call) callerName(ctx context.Context) string {
	if c.selected != nil {
		return c.selected.caller // an author's name may be shortened
	}
	return author.Of(ctx)
}
