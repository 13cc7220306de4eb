package workload_test

import (
	"bytes"
	"context"
	"net"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

// downNodes are nodes that serve nothing.
type downNodes struct{}

func (downNodes) Watch(context.Context, string, url.Values, uint64) (*client.Stream, error) {
	return nil, net.ErrClosed
}

func (downNodes) Query(context.Context, string, url.Values) (client.Event, error) {
	return client.Event{}, net.ErrClosed
}

func TestWatchesStopWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := workload.NewWatches(nodes)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		recorder := history.NewRecorder(new(bytes.Buffer))
		w.Follow(ctx, random(), downNodes{}, recorder)
		w.CatchUp(ctx, downNodes{}, recorder)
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
