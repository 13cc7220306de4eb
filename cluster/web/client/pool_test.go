package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

func TestBurstsReuseTheirConnections(t *testing.T) {
	const burst = 500
	var mu sync.Mutex
	connections, arrived, complete := map[string]bool{}, 0, make(chan struct{})
	// The server responds when a whole burst has arrived, so each call needs its own connection.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		connections[r.RemoteAddr] = true
		wait := complete
		if arrived++; arrived%burst == 0 {
			close(complete)
			complete = make(chan struct{})
		}
		mu.Unlock()
		select {
		case <-wait:
			_, _ = io.WriteString(w, `{"revision":1}`)
		case <-r.Context().Done():
		}
	}))
	defer server.Close()
	c, err := New(Config{Addresses: []string{server.URL}, Timeout: api.MaxTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.batches = nil                                      // as for calls that are large or wait
	c.http.Transport.(*http.Transport).DialContext = nil // no dial timeout on a busy machine
	for range 2 {
		var calls sync.WaitGroup
		for range burst {
			calls.Go(func() {
				if _, err := c.Get(t.Context(), tree.Path{"a"}); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	}
	mu.Lock()
	defer mu.Unlock()
	// net/http discards a connection whose writing goroutine is delayed.
	if len(connections) > burst+burst/5 {
		t.Errorf("two bursts of %d calls used %d connections", burst, len(connections))
	}
}
