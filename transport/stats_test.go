package transport

import (
	"testing"
	"testing/synctest"
)

func TestStatsCountBytesOnBothEnds(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		a, b := w.open("a"), w.open("b")
		w.mustCall(a, "b")
		synctest.Wait()
		sent, received := a.Stats(), b.Stats()
		if sent.Conns != 1 || received.Conns != 1 {
			t.Errorf("%d and %d connections", sent.Conns, received.Conns)
		}
		if _, err := a.Call(w.Context(), "b", kindEcho, make([]byte, 10_000)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		there, back := a.Stats().Sent-sent.Sent, a.Stats().Received-sent.Received
		if there < 10_000 || there > 10_100 || back != there ||
			b.Stats().Received-received.Received != there || b.Stats().Sent-received.Sent != back {
			t.Errorf("a request of 10,000 bytes and its echo: %d sent, %d received; b: %+v after %+v", there, back, b.Stats(), received)
		}
	})
}
