package workload_test

import (
	"bytes"
	"context"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/fake"
)

// forgetful are nodes that have lost their history.
type forgetful struct{ workload.Nodes }

func (f forgetful) Watch(ctx context.Context, node string, parameters url.Values, since uint64) (*client.Stream, error) {
	if since > 0 && parameters.Has("end-when-slow") {
		return nil, client.ErrForgotten
	}
	return f.Nodes.Watch(ctx, node, parameters, since)
}

// watching runs the workload's streams and some writes on a fake cluster, and returns the history
// after the streams have caught up. If forget is set, the nodes lose their history first.
func watching(t *testing.T, forget bool) (*workload.Watches, []history.Event) {
	t.Helper()
	recorder := history.NewRecorder(new(bytes.Buffer))
	w := workload.NewWatches(nodes)
	c := fake.New(nodes, fake.None)
	clients := client.New(c.Addresses(), c)
	for _, id := range nodes {
		if err := c.Start(id); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		w.Follow(ctx, random(), clients, recorder)
	}()
	source := random()
	for i := range 600 {
		request := recorder.Invoke(0, w.Next(source, nodes[i%3]))
		kind, answer := w.Run(t.Context(), clients, request)
		recorder.Complete(0, request, kind, answer)
	}
	cancel()
	<-followed
	recorder.Settle()
	var last workload.Nodes = clients
	if forget {
		last = forgetful{clients}
	}
	w.CatchUp(t.Context(), last, recorder)
	return w, recorder.Events()
}

func TestWatchesMoveBetweenNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, events := watching(t, false)
		opened, result, on := map[string]int{}, map[string]int{}, map[string]map[string]bool{}
		for _, event := range events {
			switch event.Function {
			case history.Opened:
				opened[event.Stream]++
				if on[event.Stream] == nil {
					on[event.Stream] = map[string]bool{}
				}
				on[event.Stream][event.Node] = true
			case history.Told:
				result[event.Stream]++
			}
		}
		if len(opened) != 8 {
			t.Errorf("streams %v, want eight", opened)
		}
		for name, n := range opened {
			if n < 3 || len(on[name]) < 2 || result[name] < 10 {
				t.Errorf("stream %s was opened %d times on %d nodes, and got %d events", name, n, len(on[name]), result[name])
			}
		}
		calls := history.Calls(events)
		if findings := w.Judge(events, calls, calls); len(findings) > 0 {
			t.Errorf("a correct cluster is reported: %v", findings[0])
		}
	})
}

// After all nodes restart, none may have the changes that a stream missed.
func TestWatchesRestartWithoutHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, events := watching(t, true)
		calls := history.Calls(events)
		if findings := w.Judge(events, calls, calls); len(findings) > 0 {
			t.Errorf("a correct cluster is reported: %v", findings[0])
		}
	})
}

func TestWatchesStopWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workload.NewWatches(nodes)
		c := fake.New(nodes, fake.None)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		// No node is up.
		recorder := history.NewRecorder(new(bytes.Buffer))
		w.Follow(ctx, random(), client.New(c.Addresses(), c), recorder)
		w.CatchUp(ctx, client.New(c.Addresses(), c), recorder)
		if took := time.Since(start); took != time.Second {
			t.Errorf("it took %v, want a second", took)
		}
	})
}

// The item must also be removed, so that the watched set does not grow.
func TestWatchesAbandonAmbiguousItem(t *testing.T) {
	w, source, used, last := workload.NewWatches(nodes), random(), map[string]int{}, map[string]history.Function{}
	for range 200 {
		request := w.Next(source, "a")
		used[request.Item]++
		last[request.Item] = request.Function
		w.Run(t.Context(), answers(loseAnswer), request)
	}
	left := 0
	for item, times := range used {
		switch {
		case times > 4:
			t.Errorf("%s is written %d times though each outcome is unknown", item, times)
		case times < 4:
			left++
		case last[item] != history.Remove:
			t.Errorf("the last write of %s, which is given up, is %s", item, last[item])
		}
	}
	if left > 8 {
		t.Errorf("%d items are there to be watched, want 8 at most", left)
	}
}
