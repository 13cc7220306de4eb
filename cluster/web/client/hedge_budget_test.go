package client_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

// fakeNodes is a transport whose nodes accept every request. The function decides how long that takes.
type fakeNodes func(r *http.Request, write, repetition bool) error

func (f fakeNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := f(r, r.URL.Path != "/v1/query", r.URL.Query().Has("retry-since")); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"revision":1}`))}, nil
}

func (f fakeNodes) connect(t *testing.T) *client.Client {
	t.Helper()
	nodes, err := client.New(client.Config{Addresses: []string{"first", "second"}, Transport: f})
	if err == nil {
		err = nodes.Connect(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return nodes
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// slowLine carries 1 Mbit/s. Requests take turns, with up to turn bytes each. If buffered is set,
// the rest of a cancelled request is still sent, as from a socket's buffer.
type slowLine struct {
	turn     int64
	buffered bool

	mu      sync.Mutex
	free    time.Time
	sending sync.WaitGroup
}

func (l *slowLine) carry(r *http.Request) error {
	const headerBytes, bytesPerSecond = 300, 1_000_000 / 8
	arrived, arrive := context.WithCancel(r.Context())
	l.sending.Go(func() {
		defer arrive()
		for left := r.ContentLength + headerBytes; left > 0 && (l.buffered || r.Context().Err() == nil); left -= l.turn {
			l.mu.Lock()
			wait := max(time.Until(l.free), 0) + time.Duration(min(left, l.turn))*time.Second/bytesPerSecond
			l.free = time.Now().Add(wait)
			l.mu.Unlock()
			time.Sleep(wait)
		}
	})
	<-arrived.Done()
	return r.Context().Err()
}

// writeTogether has each caller write a value of the given size, and again until the duration has passed.
// took is the time until the last success.
func writeTogether(t *testing.T, nodes *client.Client, callers, bytes int, duration time.Duration) (succeeded, failed int, took time.Duration) {
	var writing sync.WaitGroup
	var mu sync.Mutex
	began, value := time.Now(), strings.Repeat("x", bytes)
	for range callers {
		writing.Go(func() {
			for more := true; more; more = time.Since(began) < duration {
				_, err := nodes.Put(t.Context(), tree.Path{"a"}, value)
				mu.Lock()
				if err != nil {
					failed++
				} else {
					succeeded, took = succeeded+1, time.Since(began)
				}
				mu.Unlock()
			}
		})
	}
	writing.Wait()
	return succeeded, failed, took
}

func TestSlowLineDoesNotCarryEachWriteTwice(t *testing.T) {
	for name, test := range map[string]struct {
		callers, bytes int
		turn           int64
		buffered       bool
	}{
		"equal shares":      {16, 50_000, 4000, false},
		"buffered sockets":  {16, 50_000, 4000, true},
		"one queue":         {16, 50_000, 1 << 20, true},
		"barely slow":       {7, 50_000, 4000, false},
		"near the timeout":  {22, 50_000, 4000, false},
		"many small writes": {80, 10_000, 4000, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				line := slowLine{turn: test.turn, buffered: test.buffered}
				defer line.sending.Wait()
				nodes := fakeNodes(func(r *http.Request, _, _ bool) error { return line.carry(r) }).connect(t)
				succeeded, failed, took := writeTogether(t, nodes, test.callers, test.bytes, 30*time.Second)
				useful := float64(succeeded*test.bytes) * 8 / 1e6 / took.Seconds()
				t.Logf("%d succeeded and %d failed in %v: %.2f Mbit/s", succeeded, failed, took, useful)
				if failed > 0 || useful < 0.85 {
					t.Error("want no failure, and at least 0.85 Mbit/s")
				}
			})
		})
	}
}

func TestAllCallersLeaveAVanishedNodeTogether(t *testing.T) {
	const callers, roundTrip = 100, 100 * time.Millisecond
	// After 2 s, a write needs a probe and its repetition.
	const alone = 2*time.Second + 2*roundTrip
	for name, test := range map[string]struct {
		bytes int
		// A balancer at the first address sends the probes and every second write to a live node.
		balancer, slowBefore bool
		lostRepetitions      int64
		want                 time.Duration
	}{
		"small writes":                   {bytes: 100, want: alone},
		"small writes behind a balancer": {bytes: 100, balancer: true, want: alone},
		"50 kB":                          {bytes: 50_000, want: alone + roundTrip},
		"50 kB behind a balancer":        {bytes: 50_000, balancer: true, want: alone + roundTrip},
		"100 kB":                         {bytes: 100_000, want: alone + roundTrip + 200*time.Millisecond},
		"after slow writes":              {bytes: 50_000, slowBefore: true, want: alone + roundTrip},
		"a repetition is lost too":       {bytes: 50_000, balancer: true, lostRepetitions: 1, want: 2 * alone},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var vanished atomic.Bool
				var writes, repetitions atomic.Int64
				nodes := fakeNodes(func(r *http.Request, write, repetition bool) error {
					switch {
					case !vanished.Load() && write:
						return sleep(r.Context(), 7*time.Second)
					case !vanished.Load():
					case r.Host == "first" && (!test.balancer || write && writes.Add(1)%2 == 0),
						repetition && repetitions.Add(1) <= test.lostRepetitions:
						return sleep(r.Context(), time.Hour)
					}
					return sleep(r.Context(), roundTrip)
				}).connect(t)
				if test.slowBefore {
					writeTogether(t, nodes, callers, test.bytes, 0)
				}
				vanished.Store(true)
				succeeded, _, took := writeTogether(t, nodes, callers, test.bytes, 0)
				t.Logf("%d succeeded within %v", succeeded, took)
				if succeeded < callers-int(test.lostRepetitions) || took > test.want {
					t.Errorf("want all within %v", test.want)
				}
			})
		})
	}
}
