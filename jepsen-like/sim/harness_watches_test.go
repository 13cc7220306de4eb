package sim

import (
	"context"
	"io"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// forgetful are nodes that have lost their history.
type forgetful struct{ workload.Nodes }

func (f forgetful) Watch(ctx context.Context, node string, parameters url.Values, since uint64) (*client.Stream, error) {
	if since > 0 && parameters.Has("end-when-slow") {
		return nil, client.ErrForgotten
	}
	return f.Nodes.Watch(ctx, node, parameters, since)
}

// runHTTPWatches runs the workload's streams and some writes on three nodes, and returns the history
// after the streams have caught up. If forget is set, the nodes lose their history first.
func runHTTPWatches(t *testing.T, forget bool) (*workload.Watches, []history.Event) {
	t.Helper()
	f := world.NewFleet(testWorld(t, swarm.Run{Seed: 1, Nodes: 3, Clients: 8}, world.NoBug, nil))
	transport := f.Transport()
	defer transport.CloseIdleConnections()
	defer func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}()
	nodes := f.IDs()
	if err := f.Each(nodes, f.Start); err != nil {
		t.Fatal(err)
	}
	f.AwaitLeader()
	w, clients, recorder := workload.NewWatches(nodes), client.New(f.Addresses(), transport), history.NewRecorder(io.Discard)
	ctx, cancel := context.WithCancel(t.Context())
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		w.Follow(ctx, rand.New(rand.NewPCG(1, 1)), clients, recorder)
	}()
	source := rand.New(rand.NewPCG(1, 2))
	for i := range 100 {
		time.Sleep(45 * time.Millisecond)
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

func TestHTTPWatchesMoveBetweenNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, events := runHTTPWatches(t, false)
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
			// A slow stream draws a pause for each event, so its nodes differ between runs and can all be the same.
			stayed := len(on[name]) < 2 && !strings.HasSuffix(name, "slow")
			if n < 3 || stayed || result[name] < 10 {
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
func TestHTTPWatchesRestartWithoutHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, events := runHTTPWatches(t, true)
		calls := history.Calls(events)
		if findings := w.Judge(events, calls, calls); len(findings) > 0 {
			t.Errorf("a correct cluster is reported: %v", findings[0])
		}
	})
}
