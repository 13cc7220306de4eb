package table

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"sync"
	"syscall"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

const (
	// offered is the ratio of the requests that an instance gets to those that it can serve.
	offered = 1.2
	// requestTimeout is how long a client waits for its response.
	requestTimeout = 10 * time.Second
)

// responses counts an instance's responses with status 200, and with status 503.
type responses struct{ served, refused int }

// sendRequests overloads the instance at address, whose requests each keep a processor for cost. The load is an open
// loop: like independent users, it sends at a fixed rate however slow the responses are. It ends when ctx is done or
// the instance no longer listens.
func sendRequests(ctx context.Context, address string, cost time.Duration) (received responses) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	transport := &http.Transport{MaxIdleConnsPerHost: math.MaxInt}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: requestTimeout}
	gap := time.Duration(float64(cost) / runqueue.Processors / offered)
	var mu sync.Mutex // guards received
	var requests sync.WaitGroup
	for due := time.Now(); ctx.Err() == nil; due = due.Add(gap) {
		wait.For(ctx, time.Until(due))
		requests.Go(func() {
			status, err := get(ctx, client, "http://"+address)
			if errors.Is(err, syscall.ECONNREFUSED) {
				stop()
			}
			mu.Lock()
			defer mu.Unlock()
			received.served += count(status == http.StatusOK)
			received.refused += count(status == http.StatusServiceUnavailable)
		})
	}
	requests.Wait()
	return received
}

// get returns the status of a response. It reads the body, so that the connection can be used again.
func get(ctx context.Context, client *http.Client, url string) (status int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}
