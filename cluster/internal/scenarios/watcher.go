package scenarios

import (
	"context"
	"fmt"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Watcher collects the events of one watch.
type Watcher struct {
	Events []cluster.Event
	Err    error
	Done   chan struct{}
}

// Values returns the results of the events.
func (w *Watcher) Values() []string {
	synctest.Wait()
	var values []string
	for _, event := range w.Events {
		text := "nothing"
		if event.Exists {
			text = event.Value.String()
		}
		values = append(values, text)
	}
	return values
}

// Results waits until all goroutines are blocked, and returns the events as text.
func (w *Watcher) Results() []string {
	synctest.Wait()
	var results []string
	for _, event := range w.Events {
		results = append(results, EventText(event))
	}
	return results
}

// Marked is like Results, but includes each event's flags.
func (w *Watcher) Marked() []string {
	results := w.Results()
	for i, event := range w.Events {
		results[i] += EventFlags(event)
	}
	return results
}

// WatchLoop starts a watch that runs until ctx is done, and waits until all goroutines are blocked.
func WatchLoop(ctx context.Context, node *cluster.Node, query tree.Query, options ...cluster.WatchOption) *Watcher {
	w := &Watcher{Done: make(chan struct{})}
	go func() {
		defer close(w.Done)
		for event, err := range node.Watch(ctx, query, options...) {
			if err != nil {
				w.Err = err
				return
			}
			w.Events = append(w.Events, event)
		}
	}()
	synctest.Wait()
	return w
}

// EventText formats an event's revision and value.
func EventText(event cluster.Event) string {
	text := "nothing"
	if event.Exists {
		text = event.Value.String()
	}
	return fmt.Sprintf("%d: %s", event.Revision, text)
}

// EventFlags lists an event's flags, each after a space.
func EventFlags(event cluster.Event) (marks string) {
	if event.Synced {
		marks += " synced"
	}
	if event.Reset {
		marks += " reset"
	}
	if event.Progress {
		marks += " progress"
	}
	return marks
}
