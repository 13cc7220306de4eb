package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/transport/memnet"
)

// TestSilentConnectionsKeepNobodyOut opens far more connections than the server has,
// and calls it beside them.
func TestSilentConnectionsKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		listener, err := network.Host("server").Listen(t.Context(), "server:80")
		if err != nil {
			t.Fatal(err)
		}
		known := newVisitors(8)
		busy, done := make(chan struct{}), make(chan struct{})
		server := &http.Server{ConnState: known.note, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/busy" {
				close(busy)
				<-done
			}
		})}
		var running sync.WaitGroup
		running.Go(func() { _ = server.Serve(listener) })
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return network.Host("client").Dial(ctx, "server:80")
		}
		client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		running.Go(func() {
			if response, err := client.Get("http://server/busy"); err != nil || response.StatusCode != http.StatusOK {
				t.Errorf("the request that took its time: %v, %v", response, err)
			}
		})
		<-busy
		var silent []net.Conn
		for range 50 {
			c, err := dial(t.Context(), "", "")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			silent = append(silent, c)
			time.Sleep(time.Millisecond)
		}
		if response, err := client.Get("http://server/"); err != nil || response.StatusCode != http.StatusOK {
			t.Errorf("a request beside them: %v, %v", response, err)
		}
		close(done)
		synctest.Wait()
		if said, err := io.ReadAll(silent[0]); len(said) > 0 || err != nil {
			t.Errorf("the first one was told %q, %v", said, err)
		}
		_ = server.Close()
		running.Wait()
		time.Sleep(time.Second) // a server lingers on connections that it gave up
		known.mu.Lock()
		defer known.mu.Unlock()
		if known.mu.open != 0 || len(known.mu.waiting) != 0 {
			t.Errorf("%d connections are counted after the end, %d of them waiting", known.mu.open, len(known.mu.waiting))
		}
	})
}

// sendRaw sends the head of a request to the server of a member, and reads until the
// connection ends, for a minute at most.
func sendRaw(t *testing.T, handler http.HandlerFunc, head string) (answer []byte, err error) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		listener, failed := network.Host("server").Listen(t.Context(), "server:80")
		if failed != nil {
			t.Fatal(failed)
		}
		server := newServer(handler, shield{}, hclog.NewNullLogger())
		go server.Serve(listener)
		defer time.Sleep(time.Second) // a server lingers on connections that it gave up
		defer server.Close()
		c, failed := network.Host("client").Dial(t.Context(), "server:80")
		if failed != nil {
			t.Fatal(failed)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(c, head+"\r\nHost: server\r\n\r\n")
		answer, err = io.ReadAll(c)
	})
	return answer, err
}

func TestStrangerWhoseBodyNeverComesKeepsNoConnection(t *testing.T) {
	for _, head := range []string{
		"PUT /x HTTP/1.1\r\nContent-Length: 1",
		"PUT /x HTTP/1.1\r\nTransfer-Encoding: chunked",
		"PUT /x HTTP/1.1\r\nContent-Length: 1\r\nExpect: nonsense",
		"OPTIONS * HTTP/1.1\r\nContent-Length: 1",
	} {
		if _, err := sendRaw(t, http.NotFound, head); err != nil {
			t.Errorf("%q: %v", head, err)
		}
	}
}

func TestWatchOutlastsTheTimeOfABody(t *testing.T) {
	answer, err := sendRaw(t, func(w http.ResponseWriter, r *http.Request) {
		if time.Sleep(3 * bodyTimeout); r.Context().Err() == nil {
			io.WriteString(w, "event")
		}
	}, "GET /watch HTTP/1.1\r\nConnection: close")
	if !bytes.HasSuffix(answer, []byte("event")) {
		t.Errorf("%q, %v", answer, err)
	}
}
