//go:build unix

package client

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// BenchmarkCalls measures a call over loopback to one node without a disk. The figures include both
// the client and the node.
func BenchmarkCalls(b *testing.B) {
	text := strings.Repeat("x", 128)
	write := func(c *Client, path tree.Path) error { _, err := c.Put(b.Context(), path, text); return err }
	read := func(c *Client, path tree.Path) error { _, err := c.Get(b.Context(), path, Linearizable()); return err }
	for _, load := range []struct {
		name string
		call func(*Client, tree.Path) error
		tls  bool
		// In each round, every caller makes this number of calls.
		callers, calls int
	}{
		{"write", write, false, 64, 100},
		{"read", read, false, 64, 100},
		{"lone-write", write, false, 1, 100},
		{"tls-burst", write, true, 500, 1},
	} {
		b.Run(load.name, func(b *testing.B) {
			c := clientOverLoopback(b, load.tls)
			round := func(call func(*Client, tree.Path) error, calls int) {
				var callers sync.WaitGroup
				for i := range load.callers {
					callers.Go(func() {
						path := tree.Path{"bench", strconv.Itoa(i)}
						for range calls {
							if err := call(c, path); err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				callers.Wait()
			}
			round(write, 1)
			b.ReportAllocs()
			b.ResetTimer()
			before := cpuNanoseconds(b)
			for done := 0; done < b.N; done += load.callers * load.calls {
				round(load.call, min(load.calls, (b.N-done-1)/load.callers+1))
			}
			b.ReportMetric(float64(cpuNanoseconds(b)-before)/float64(b.N), "cpu-ns/op")
		})
	}
}

func clientOverLoopback(b *testing.B, withTLS bool) *Client {
	node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { node.Close() })
	server := httptest.NewUnstartedServer(web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true}))
	b.Cleanup(server.Close)
	var config *tls.Config
	if withTLS {
		server.StartTLS()
		config = server.Client().Transport.(*http.Transport).TLSClientConfig
	} else {
		server.Start()
	}
	c, err := New(Config{Addresses: []string{server.URL}, TLS: config, Timeout: web.MaxTimeout})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	if pool, ok := c.http.Transport.(*http.Transport); ok {
		pool.DialContext, pool.TLSHandshakeTimeout = nil, 0 // a busy machine makes both sides of 500 handshakes slowly
	}
	return c
}

func cpuNanoseconds(b *testing.B) int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return usage.Utime.Nano() + usage.Stime.Nano()
}
