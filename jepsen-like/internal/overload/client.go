package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
)

// request is one HTTP request.
type request struct {
	node, method, target, body string
	header                     http.Header
	// couch selects the CouchDB port.
	couch bool
	// backupOf names a node whose backup is streamed as the body.
	backupOf string
	// hold, if not zero, is how long the client reads a stream before it disconnects.
	hold time.Duration
	pace pace
}

func (q request) to(node string) request { q.node = node; return q }

// pace is the delay before each 4 kB that a client sends, and that it receives.
type pace struct {
	name          string
	send, receive time.Duration
}

var slowPaces = []pace{
	{", sending slowly", 20 * time.Millisecond, 0}, {", stalled in sending", time.Hour, 0},
	{", reading slowly", 0, 20 * time.Millisecond}, {", stalled in reading", 0, time.Hour},
}

// throttle delays each read but the first, so that a stalled transfer has begun.
func throttle(ctx context.Context, from io.Reader, delay time.Duration) io.Reader {
	if delay == 0 {
		return from
	}
	var next time.Duration
	return readerFunc(func(p []byte) (int, error) {
		if !wait.For(ctx, next) {
			return 0, ctx.Err()
		}
		next = delay
		return from.Read(p[:min(len(p), 4096)])
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// response has a status, or 0 if there was no response, and the start of the body.
type response struct {
	status int
	body   []byte
	// retried reports that an earlier attempt failed, and may have been applied.
	retried bool
}

func (p response) String() string {
	return fmt.Sprint("status ", p.status, " ", strings.TrimSpace(string(p.body)))
}

func (p response) ok() bool        { return p.status/100 == 2 }
func (p response) retryable() bool { return slices.Contains([]int{0, 429, 503, 504}, p.status) }

func (p response) revision() int64 {
	var write struct{ Revision int64 }
	_ = json.Unmarshal(p.body, &write) // other responses have revision 0
	return write.Revision
}

// documented lists the statuses of the HTTP and CouchDB APIs, except 500.
var documented = []int{200, 201, 304, 400, 401, 403, 404, 405, 409, 410, 412, 413, 415, 429, 503, 504, 507}

// open sends a request and waits for the response's header.
func (r *run) open(ctx context.Context, req request, body io.Reader) (*http.Response, error) {
	base := r.cluster.Addresses()[req.node]
	if req.couch {
		base = r.cluster.CouchAddresses()[req.node]
	}
	built, err := http.NewRequestWithContext(ctx, req.method, base+req.target, body)
	if err != nil {
		return nil, err
	}
	if req.header != nil {
		built.Header = req.header
	}
	if req.body != "" {
		built.ContentLength = int64(len(req.body))
	}
	return r.transport.RoundTrip(built)
}

// exchange sends a request and reads the response, of which it keeps only the start.
func (r *run) exchange(ctx context.Context, req request) response {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	var body io.Reader
	var opened *http.Response
	var err error
	if req.backupOf != "" {
		opened, err = r.open(ctx, get("/v1/backup?read=linearizable").to(req.backupOf), nil)
		if err == nil && opened.StatusCode == http.StatusOK {
			defer opened.Body.Close()
			opened, err = r.open(ctx, req, throttle(ctx, opened.Body, req.pace.send))
		}
	} else {
		if req.body != "" {
			body = throttle(ctx, strings.NewReader(req.body), req.pace.send)
		}
		opened, err = r.open(ctx, req, body)
	}
	if err != nil {
		return response{body: []byte(err.Error())}
	}
	defer opened.Body.Close()
	if req.hold > 0 {
		defer time.AfterFunc(req.hold, cancel).Stop()
	}
	// A node may disconnect a slow client, so a broken body is not a violation.
	body = throttle(ctx, opened.Body, req.pace.receive)
	start, _ := io.ReadAll(io.LimitReader(body, 512))
	_, _ = io.Copy(io.Discard, body)
	return response{status: opened.StatusCode, body: start}
}

// send is like exchange, but counts and checks the status for the named load.
func (r *run) send(ctx context.Context, name string, req request) response {
	got := r.exchange(ctx, req)
	if got.status == 0 && ctx.Err() != nil {
		return got // the client has given up
	}
	if got.status != 0 && !slices.Contains(documented, got.status) {
		r.violate("every response has a documented status other than 500", "%s: %s %.200s on node %s got %v", name, req.method, req.target, req.node, got)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.result.Statuses[name] == nil {
		r.result.Statuses[name] = map[int]int{}
	}
	r.result.Statuses[name][got.status]++
	return got
}

// retry repeats a request until its response is not retryable. If the returned response
// is retryable, ctx is done or retry has reported a violation.
func (r *run) retry(ctx context.Context, name string, req request) response {
	began := time.Now()
	got := r.send(ctx, name, req)
	for got.retryable() && wait.For(ctx, 100*time.Millisecond) {
		if time.Since(began) > serveTimeout {
			r.violate("a client that retries is served", "%s: %s %.200s on node %s still got %v; want it served within %v", name, req.method, req.target, req.node, got, serveTimeout)
			break
		}
		got = r.send(ctx, name, req)
		got.retried = true
	}
	return got
}

// client runs one load against one node. Only the load's goroutine may use random.
type client struct {
	run        *run
	ctx        context.Context
	random     *rand.Rand
	load, node string
	pace       pace
}

// runClient runs the readers' or the writers' loads in random order until ctx is done.
func (r *run) runClient(ctx context.Context, random *rand.Rand, writes bool) {
	loads := slices.DeleteFunc(slices.Clone(r.loads), func(l load) bool {
		return l.writes != writes || l.couch && len(r.cluster.CouchAddresses()) == 0
	})
	for wait.For(ctx, time.Duration(random.IntN(500))*time.Millisecond) {
		// Each load has its own generator, so that responses do not affect later draws.
		load, limit := pick(random, loads...), serveTimeout
		c := &client{run: r, random: rand.New(rand.NewPCG(random.Uint64(), 0)), load: load.name, node: pick(random, r.ids...)}
		if random.IntN(4) == 0 {
			// The longest time exceeds the 30 s after which a node disconnects a stalled watcher.
			c.pace, limit = pick(random, slowPaces...), pick[time.Duration](random, 1, 2, 3, 5, 10, 35)*time.Second
		}
		var cancel context.CancelFunc
		c.ctx, cancel = context.WithTimeout(ctx, limit)
		end := r.begin(load.name + " on " + c.node + c.pace.name)
		load.run(c)
		end()
		cancel()
	}
}

// send sends requests in order. It stops at the first that fails, and then returns false.
func (c *client) send(requests ...request) bool {
	for _, req := range requests {
		req.node = c.node
		paced := req
		paced.pace = c.pace
		got := c.run.send(c.ctx, c.load, paced)
		if got.retryable() && c.ctx.Err() == nil {
			c.run.mu.Lock()
			c.run.rejected[c.load] = req
			c.run.mu.Unlock()
		}
		if !got.ok() {
			return false
		}
	}
	return true
}

// crowd sends n requests at once, and waits for their responses.
func (c *client) crowd(n int, draw func() request) {
	var sending sync.WaitGroup
	for range n {
		req := draw()
		sending.Go(func() { c.send(req) })
	}
	sending.Wait()
}

func pick[T any](random *rand.Rand, options ...T) T { return options[random.IntN(len(options))] }
