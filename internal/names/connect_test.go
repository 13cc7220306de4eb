package names

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// reply is the result of a lookup. Without hosts, the name server refuses the query.
type reply struct {
	after time.Duration
	hosts string
}

// fakeNetwork has hosts that behave as their names say.
type fakeNetwork struct {
	Sockets
	reply atomic.Value
	began time.Time
}

func (n *fakeNetwork) LookupHost(ctx context.Context, _ string) ([]string, error) {
	r := n.reply.Load().(reply)
	select {
	case <-time.After(r.after):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if r.hosts == "" {
		return nil, syscall.ECONNREFUSED
	}
	return strings.Fields(r.hosts), nil
}

type fakeConn struct {
	net.Conn
	host string
}

func (fakeConn) Close() error { return nil }

func (n *fakeNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	switch {
	case host == "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	case host == "distant":
		time.Sleep(600 * time.Millisecond)
	case host == "refusing", host == "restarting" && time.Since(n.began) < time.Second:
		return nil, syscall.ECONNREFUSED
	}
	return fakeConn{host: host}, nil
}

// outcome connects to a name, and returns the host that was reached or what the error proves.
func outcome(ctx context.Context, n Network) (reached string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	errStranger := errors.New("another node")
	err := n.Connect(ctx, "name:1", func(_ context.Context, c net.Conn) error {
		if reached = c.(fakeConn).host; reached == "stranger" {
			return errStranger
		}
		return nil
	})
	switch {
	case err == nil, errors.Is(err, errStranger):
		return reached
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused"
	}
	return "unknown"
}

func TestConnect(t *testing.T) {
	const ms = time.Millisecond
	failing, hanging := reply{}, reply{after: time.Hour}
	for _, test := range []struct {
		name, remembered string
		// later replaces now after 900 ms, if it has hosts.
		now, later reply
		fresh      bool
		want       string
		took       time.Duration
		warnings   int
	}{
		{name: "a fresh answer wins", remembered: "old", now: reply{199 * ms, "new"}, want: "new", took: 199 * ms},
		{name: "failing", remembered: "old", now: failing, want: "old", warnings: 1},
		{name: "hanging", remembered: "old", now: hanging, want: "old", took: 200 * ms, warnings: 1},
		{name: "slow first lookup", now: reply{6000 * ms, "new"}, want: "new", took: 6000 * ms, warnings: 1},
		{name: "refusal by the name server", now: failing, want: "unknown", warnings: 1},
		{name: "fresh refusal", now: reply{0, "refusing"}, want: "refused"},
		{name: "confirmed refusal", remembered: "refusing", now: reply{1000 * ms, "refusing"}, want: "refused", took: 1000 * ms, warnings: 1},
		{name: "remembered refusal", remembered: "refusing", now: failing, want: "unknown", warnings: 1},
		{name: "fresh stranger", now: reply{0, "stranger"}, want: "stranger"},
		{name: "remembered stranger", remembered: "stranger", now: hanging, want: "unknown", took: 10000 * ms, warnings: 1},
		{name: "moved, slow lookup", remembered: "stranger", now: reply{1000 * ms, "new"}, want: "new", took: 1000 * ms, warnings: 1},
		{name: "replaced pod", remembered: "silent", now: failing, later: reply{0, "new"}, want: "new", took: 1000 * ms, warnings: 1},
		{name: "restarting peer", remembered: "restarting", now: hanging, want: "restarting", took: 1200 * ms, warnings: 1},
		{name: "DNS recovers", now: hanging, later: reply{0, "new"}, want: "new", took: 2200 * ms, warnings: 1},
		{name: "fresh answer required", remembered: "old", now: failing, fresh: true, want: "unknown", warnings: 1},
		{name: "several addresses", now: reply{0, "refusing silent third fourth"}, want: "third", took: 300 * ms},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, fake, warnings := t.Context(), &fakeNetwork{began: time.Now()}, 0
				n := Network{Sockets: fake, Cache: NewCache(fake, func(string, ...any) { warnings++ })}
				defer n.Cache.Close()
				fake.reply.Store(reply{0, test.remembered})
				n.Cache.Await(ctx, "name:1")
				fake.reply.Store(test.now)
				if test.later.hosts != "" {
					time.AfterFunc(900*ms, func() { fake.reply.Store(test.later) })
				}
				if test.fresh {
					ctx = RequireFresh(ctx)
				}
				got := outcome(ctx, n)
				if took := time.Since(fake.began); got != test.want || took != test.took || warnings != test.warnings {
					t.Errorf("%s after %v with %d warnings, want %s after %v with %d", got, took, warnings, test.want, test.took, test.warnings)
				}
			})
		})
	}
}

func TestRemovedNameIsAwaitedOnlyWhileItsAddressResponds(t *testing.T) {
	for host, want := range map[string]string{
		"near":       "near 0s, near 0s, near 0s",
		"silent":     "unknown 200ms, unknown 0s, unknown 0s",
		"restarting": "unknown 0s, restarting 0s, restarting 0s",
		"distant":    "unknown 200ms, distant 600ms, distant 600ms",
	} {
		synctest.Test(t, func(t *testing.T) {
			fake := &fakeNetwork{began: time.Now()}
			n := Network{Sockets: fake, Cache: NewCache(fake, func(string, ...any) {})}
			defer n.Cache.Close()
			fake.reply.Store(reply{0, host})
			n.Cache.Await(t.Context(), "name:1")
			fake.reply.Store(reply{0, " "}) // an empty answer means that the name does not exist
			var dials []string
			for range 3 {
				began := time.Now()
				dials = append(dials, outcome(t.Context(), n)+" "+time.Since(began).String())
				time.Sleep(1500 * time.Millisecond)
			}
			if got := strings.Join(dials, ", "); got != want {
				t.Errorf("%s: got %s, want %s", host, got, want)
			}
			if fake.reply.Store(reply{0, "new"}); outcome(t.Context(), n) != "new" {
				t.Errorf("%s: the name has returned, but its address was not dialed", host)
			}
		})
	}
}

func TestNetworkWithoutLookupHostGetsTheName(t *testing.T) {
	proxy := struct{ Sockets }{new(fakeNetwork)}
	if got := outcome(t.Context(), Network{Sockets: proxy, Cache: NewCache(proxy, nil)}); got != "name" {
		t.Errorf("dialed %s", got)
	}
}

func TestLateAnswerDoesNotReplaceANewerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := new(fakeNetwork)
		n := Network{Sockets: fake, Cache: NewCache(fake, func(string, ...any) {})}
		defer n.Cache.Close()
		for _, r := range []reply{{4 * time.Second, "old"}, {0, "new"}, {}} {
			fake.reply.Store(r)
			n.Cache.Refresh(0, "name:1")
			time.Sleep(3 * time.Second)
		}
		if got := outcome(t.Context(), n); got != "new" {
			t.Errorf("dialed %s", got)
		}
	})
}
