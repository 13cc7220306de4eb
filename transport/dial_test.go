package transport

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPendingDialFindsANodeBesideAnAddressThatDropsPackets(t *testing.T) {
	for name, alternatives := range map[string][]string{"the address changes": nil, "the node starts late": {"b:1"}} {
		t.Run(name, func(t *testing.T) {
			inTestNetwork(t, func(w *testNetwork) {
				a := w.open("a", func(cfg *Config) { cfg.Alternatives = func(string) []string { return alternatives } })
				w.place("b", "gone:1")
				w.net.Cut("a", "gone")
				done := w.background(w.Context(), a, "b", kindEcho, nil)
				time.Sleep(time.Second)
				synctest.Wait() // a dial at this instant could reach b before it has its handlers
				w.open("b")
				w.place("b", "b:1")
				began := time.Now()
				if err := <-done; err != nil || time.Since(began) > time.Second/2 {
					w.Errorf("the call returned %v after %v", err, time.Since(began))
				}
			})
		})
	}
}
