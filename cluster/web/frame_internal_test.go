package web

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/tree"
)

// TestEncodingOfLargeEventsIsLimited checks the limit on concurrent encoding of
// large events. Small results do not wait, and a wait ends when the client disconnects.
func TestEncodingOfLargeEventsIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := Handler(nil, Config{}).(*handler)
		large := cluster.Event{Value: tree.StringValue(strings.Repeat("x", jsonwrite.BufferBytes)), Exists: true}
		small := cluster.Event{Value: tree.StringValue("x"), Exists: true}
		for range cap(h.framing) {
			h.framing <- struct{}{}
		}
		send := func(ctx context.Context, e cluster.Event) error {
			return newStream(httptest.NewRecorder(), h.cfg, h.framing).send(ctx, new(eventframe.Encoder).Frame(e))
		}
		waiting := func(ctx context.Context) <-chan error {
			made := make(chan error, 1)
			go func() { made <- send(ctx, large) }()
			return made
		}
		stays := waiting(t.Context())
		ctx, leave := context.WithCancel(t.Context())
		leaves := waiting(ctx)
		synctest.Wait()
		if err := send(t.Context(), small); err != nil || len(stays) > 0 || len(leaves) > 0 {
			t.Fatalf("a small result: %v; of large ones %d and %d were made", err, len(stays), len(leaves))
		}
		leave()
		if err := <-leaves; !errors.Is(err, context.Canceled) {
			t.Errorf("the frame of a client that is gone: %v", err)
		}
		<-h.framing
		if err := <-stays; err != nil || len(h.framing) != cap(h.framing)-1 {
			t.Errorf("after a turn was free: %v, and %d are taken", err, len(h.framing))
		}
	})
}
