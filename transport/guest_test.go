package transport

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestGuestsReachOnlyGuestHandlers(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		a := w.open("a")
		a.HandleGuests(kindEcho, func(_ context.Context, from string, body []byte) ([]byte, error) {
			return append([]byte(from+": "), body...), nil
		})
		a.HandleGuests(kindError, func(context.Context, string, []byte) ([]byte, error) { return nil, errors.New("not you") })
		nonMember := w.net.Host("stranger")
		ask := func(kind Kind) (string, error) {
			response, err := Ask(w.Context(), nonMember, "s", "a:1", kind, []byte("hello"))
			return string(response), err
		}
		if response, err := ask(kindEcho); err != nil || response != "s: hello" {
			t.Errorf("answer %q, %v", response, err)
		}
		if _, err := ask(kindError); err == nil || err.Error() != "not you" {
			t.Errorf("a rejection is reported as %v", err)
		}
		if _, err := ask(kindLarge); !errors.Is(err, ErrNoHandler) {
			t.Errorf("a question for members ends with %v", err)
		}
	})
}

// The test opens more than maxPendingHandshakes guest connections and sends no request on any of them.
func TestIdleGuestsDoNotBlockOtherPeers(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		a := w.open("a")
		w.open("b")
		a.HandleGuests(kindEcho, echo)
		a.HandleGuests(kindWait, waitForEnd)
		for range 2 * maxPendingHandshakes {
			if _, err := w.connect("a").Write(handshakeRequest{stream: streamGuest, maxBody: 1, from: "s"}.encode()); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if n := a.Stats().Conns; n > maxPendingHandshakes {
			t.Errorf("%d guests that say nothing are waited for", n)
		}
		if _, err := Ask(w.Context(), w.net.Host("stranger"), "s", "a:1", kindEcho, nil); err != nil {
			t.Errorf("beside silent guests: %v", err)
		}
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		for range maxGuests {
			go Ask(ctx, w.net.Host("stranger"), "s", "a:1", kindWait, nil)
		}
		synctest.Wait()
		if _, err := Ask(w.Context(), w.net.Host("stranger"), "s", "a:1", kindEcho, nil); err == nil || !strings.Contains(err.Error(), ErrBusy.Error()) {
			t.Errorf("with all places taken: %v, want busy", err)
		}
		w.mustCall(a, "b")
		time.Sleep(2 * guestTimeout)
	})
}

// The other address has no listener, has a different node, or is unresponsive.
func TestNodeIsFoundAtEitherAddressWhileItMoves(t *testing.T) {
	for name, other := range map[string]string{"nobody": "b:9", "another node": "c:1", "silence": "d:1"} {
		for _, first := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				inTestNetwork(t, func(w *testNetwork) {
					resolved, alternative := "b:1", other
					if first {
						resolved, alternative = other, "b:1"
					}
					w.place("b", resolved)
					a := w.open("a", func(cfg *Config) {
						cfg.Alternatives = func(string) []string { return []string{alternative, resolved} }
					})
					w.open("b")
					w.open("c")
					w.open("d")
					w.net.Cut("a", "d")
					began := time.Now()
					w.mustCall(a, "b")
					if took := time.Since(began); took > time.Second {
						t.Errorf("it took %v", took)
					}
				})
			})
		}
	}
}
