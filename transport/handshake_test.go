package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMismatchedPeersAreRejected(t *testing.T) {
	tests := []struct {
		name   string
		dialer func(*Config)
		server func(*Config)
		want   error
		detail string
	}{
		{name: "other cluster", dialer: func(cfg *Config) { cfg.Cluster = "blue" },
			want: ErrWrongCluster, detail: `the listening node is in cluster "test", the dialing node in "blue"`},
		{name: "other node at the address", server: func(cfg *Config) { cfg.ID = "c" },
			want: ErrWrongNode, detail: `reached node "c" instead of "b"`},
		{name: "peer is not a member", server: func(cfg *Config) { cfg.Known = func(string) bool { return false } },
			want: ErrUnknownPeer, detail: `"a" is not a member according to the listening node`},
		{name: "peer has no address", server: func(cfg *Config) {
			cfg.Resolve = func(string) (string, bool) { return "", false }
		}, want: ErrUnknownPeer, detail: `"a" is not a member according to the listening node`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inTestNetwork(t, func(w *testNetwork) {
				a, _ := w.open("a", optional(test.dialer)), w.open("b", optional(test.server))
				for range 10 {
					_, err := a.Call(w.Context(), "b", kindEcho, nil)
					called := w.mustFail(err, test.want, false)
					if !strings.Contains(called.Error(), test.detail) {
						w.Fatalf("%q does not say %q", called, test.detail)
					}
				}
				synctest.Wait()
				if n := w.net.Conns(); n > 0 {
					w.Errorf("%d ends of refused connections are open", n)
				}
				if n := w.log.count("WARN", "event=accept", test.want.Error()); n != 1 {
					w.Errorf("%d lines of the refusing node for 10 attempts", n)
				}
				if n := w.log.count("WARN", "event=dial", test.want.Error()); n != 1 {
					w.Errorf("%d lines of the dialling node for 10 attempts", n)
				}
			})
		})
	}
}

// optional returns edit, or a no-op if edit is nil.
func optional(edit func(*Config)) func(*Config) {
	if edit == nil {
		return func(*Config) {}
	}
	return edit
}

func TestDuplicateNodeIDIsRejected(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		w.open("a")
		nonMember := w.connect("a")
		nonMember.Write(handshakeRequest{stream: streamRequests, maxBody: 1, cluster: "test", from: "a", to: "a"}.encode())
		got, err := readHandshakeResponse(nonMember)
		if err != nil || got.code != rejectedPeer || !strings.Contains(got.detail, "two nodes") {
			w.Errorf("answer %+v, %v", got, err)
		}
	})
}

func TestRejectionsAreLoggedAgainAfterAChange(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		var known atomic.Bool
		a := w.open("a")
		b := w.open("b", func(cfg *Config) { cfg.Known = func(string) bool { return known.Load() } })
		for round := 1; round <= 3; round++ {
			known.Store(false)
			for range 5 {
				_, err := a.Call(w.Context(), "b", kindEcho, nil)
				w.mustFail(err, ErrUnknownPeer, false)
			}
			known.Store(true)
			w.mustCall(a, "b")
			b.Disconnect("a")
			synctest.Wait()
			rejected := w.log.count("WARN", "event=accept", "peer=a")
			accepted := w.log.count("DEBUG", "event=accept", "peer=a")
			if rejected != round || accepted != round {
				w.Fatalf("round %d: %d lines of refusal, %d of acceptance", round, rejected, accepted)
			}
		}
	})
}

func TestVersionMismatchIsReportedToThePeer(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		w.open("a")
		nonMember := w.connect("a")
		later := encodeHandshake(byte(streamRequests), make([]byte, 2000))
		later[4] = protocolVersion + 1
		nonMember.Write(later)
		got, err := readHandshakeResponse(nonMember)
		if err != nil || !errors.Is(&rejection{code: got.code}, ErrVersion) {
			w.Errorf("answer %+v, %v", got, err)
		}
		expectClose(w, nonMember)
	})
}

func TestConnectionsBeyondTheLimitAreRejected(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		w.open("hub", func(cfg *Config) { cfg.MaxConns = 2 })
		a, b, c := w.open("a"), w.open("b"), w.open("c")
		w.mustCall(a, "hub")
		w.mustCall(b, "hub")
		_, err := c.Call(w.Context(), "hub", kindEcho, nil)
		w.mustFail(err, ErrBusy, false)
		a.Close()
		synctest.Wait()
		w.mustCall(c, "hub")
	})
}

// pendingHandshakes returns the number of connections with a pending handshake.
func pendingHandshakes(t *Transport) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.mu.pending)
}

func TestIdleHandshakesDoNotLockOutMembers(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		a := w.open("a")
		b := w.open("b")
		var nonMembers []net.Conn
		for range 3 * maxPendingHandshakes {
			nonMembers = append(nonMembers, w.connect("b"))
			synctest.Wait()
		}
		w.mustCall(a, "b") // without waiting for a timeout
		expectClose(w, nonMembers[0])
		if n := pendingHandshakes(b); n >= maxPendingHandshakes {
			w.Errorf("%d strangers are waited for", n)
		}
		time.Sleep(DefaultHandshakeTimeout)
		synctest.Wait()
		if n := pendingHandshakes(b); n > 0 {
			w.Errorf("%d strangers are waited for after the time to say something", n)
		}
		if n := w.log.count("WARN", "event=accept"); n > 2 {
			w.Errorf("%d lines about the strangers", n)
		}
	})
}

func TestInvalidHandshakesGetNoResponse(t *testing.T) {
	valid := handshakeRequest{stream: streamRequests, maxBody: 1, cluster: "test", from: "b", to: "a"}.encode()
	broken := append([]byte(nil), valid...)
	broken[len(broken)-1]++
	huge := append([]byte(magic), protocolVersion, byte(streamRequests), 0xff, 0xff)
	tests := []struct {
		name    string
		message []byte
		// waits is set if only the handshake timeout closes the connection.
		waits bool
	}{
		{name: "nothing", waits: true},
		{name: "half a preface", message: valid[:20], waits: true},
		{name: "a request for a web page", message: []byte("GET / HTTP/1.1\r\n\r\n")},
		{name: "a preface with a wrong checksum", message: broken},
		{name: "a preface that is too long", message: huge},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inTestNetwork(t, func(w *testNetwork) {
				w.open("a")
				nonMember := w.connect("a")
				start := time.Now()
				nonMember.Write(test.message)
				expectClose(w, nonMember)
				if waited := time.Since(start) == DefaultHandshakeTimeout; waited != test.waits {
					w.Errorf("dropped after %v", time.Since(start))
				}
			})
		})
	}
}

// expectClose checks that the peer closes the connection without sending more data.
func expectClose(w *testNetwork, r io.Reader) {
	w.Helper()
	got, err := io.ReadAll(r)
	if err != nil || len(got) > 0 {
		w.Errorf("the peer said %q, %v", got, err)
	}
}

func TestDialRejectsAnInvalidHandshakeResponse(t *testing.T) {
	tests := []struct {
		name    string
		message []byte
		want    error
	}{
		{"garbage", []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), ErrMalformed},
		{"limits that allow nothing", handshakeResponse{code: accepted}.encode(), ErrMalformed},
		{"a refusal of a later version", handshakeResponse{code: 77}.encode(), ErrVersion},
		{"the end", nil, io.EOF},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inTestNetwork(t, func(w *testNetwork) {
				a := w.open("a")
				l, err := w.net.Host("b").Listen(w.Context(), "b:1")
				if err != nil {
					w.Fatal(err)
				}
				defer l.Close()
				go func() {
					c, err := l.Accept()
					if err != nil {
						return
					}
					defer c.Close()
					c.Write(test.message)
					readHandshakeRequest(c)
				}()
				_, err = a.Call(w.Context(), "b", kindEcho, nil)
				w.mustFail(err, test.want, false)
			})
		})
	}
}

func TestAcceptSurvivesErrorsOfTheListener(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		a := w.open("a")
		w.open("b", func(cfg *Config) { cfg.Network = flakyNetwork{cfg.Network, 5} })
		time.Sleep(waitTime)
		w.mustCall(a, "b")
		w.mustCall(w.open("c"), "b")
	})
}

func TestCloseDuringAcceptBackoff(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		b := w.open("b", func(cfg *Config) { cfg.Network = flakyNetwork{cfg.Network, 1 << 20} })
		time.Sleep(waitTime)
		start := time.Now()
		b.Close()
		if took := time.Since(start); took > 0 {
			w.Errorf("Close took %v", took)
		}
	})
}

func TestDialIsNotHeldUpByItsCallers(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		a := w.open("a")
		w.open("b")
		w.net.Delay("a", "b", time.Second)
		ctx, cancel := context.WithTimeout(w.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := a.Call(ctx, "b", kindEcho, nil)
		w.mustFail(err, context.DeadlineExceeded, false)
		time.Sleep(5 * time.Second)
		start := time.Now()
		w.mustCall(a, "b")
		if took := time.Since(start); took != time.Second {
			w.Errorf("the call took %v, so it had to dial", took)
		}
	})
}
