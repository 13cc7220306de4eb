// Package intake charges HTTP requests to the node's memory account, and reads their bodies.
package intake

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/tree"
)

// accountingNode is the optional part of a handler's node that has a memory account.
type accountingNode interface {
	BeginRequest(ctx context.Context) (context.Context, func())
}

var _ accountingNode = (*cluster.Node)(nil)

// fallbackCapacity is for a node without an account. It keeps the write path busy with the largest bodies.
const fallbackCapacity = 256 << 20

// Gate admits the requests of one handler.
type Gate struct {
	node     any
	fallback *account.Account
	// maxValues returns the most JSON values that a body may have, which is more than the state can hold.
	maxValues func() int64
}

// NewGate returns a gate that uses the methods BeginRequest and Memory of [cluster.Node], if node has
// them. It does not call node: a handler may be created before it is used, with a node that is still nil.
func NewGate(node any) *Gate {
	return &Gate{node, account.New(fallbackCapacity, nil), sync.OnceValue(func() int64 {
		if node, ok := node.(interface{ Memory() cluster.Memory }); ok {
			return node.Memory().Budget / 4 / tree.EstimateMemory(1, 0)
		}
		return math.MaxInt64
	})}
}

// Request is the memory of one request. It is not safe for concurrent use.
//
// The account may shed a request while its body arrives, and from a call of Repeatable on. That
// cancels its context with a cause that matches [cluster.ErrBusy], and interrupts its connection.
// A write whose body has arrived is never shed, because its outcome would be unknown.
type Request struct {
	*account.Job
	gate   *Gate
	w      http.ResponseWriter
	cancel context.CancelCauseFunc
	end    func()
	// body is the memory reserved for the body, and buffer that for the response.
	body, buffer int64
	repeatable   bool
	// reading is the tree that the request is assumed to read.
	reading *tree.Tree
}

// Begin returns a request's memory, and r with a context that is charged to it. The caller must call End.
func (g *Gate) Begin(w http.ResponseWriter, r *http.Request) (*Request, *http.Request) {
	q, ctx := &Request{gate: g, w: w}, r.Context()
	if node, ok := g.node.(accountingNode); ok {
		ctx, q.end = node.BeginRequest(ctx)
	} else {
		ctx, _, q.end = g.fallback.Join(ctx)
	}
	q.Job = account.JobOf(ctx)
	ctx, q.cancel = context.WithCancelCause(ctx)
	return q, r.WithContext(ctx)
}

// AdmitHeader charges the header of r, which is parsed already and lasts as long as the request. It
// does not block, and fails with [cluster.ErrBusy] if the header is long and the node has no room.
func (q *Request) AdmitHeader(r *http.Request) error {
	const fieldBytes = 128
	bytes := 3 * len(r.RequestURI) // also decoded and parsed
	for name, values := range r.Header {
		for _, value := range values {
			bytes += fieldBytes + len(name) + len(value)
		}
	}
	if bytes > account.SmallJob && q.Retain(int64(bytes)) != nil {
		return fmt.Errorf("%w: this node has no memory free for a URL and header this long; retry later", cluster.ErrBusy)
	}
	return nil
}

// End releases all memory of the request.
func (q *Request) End() {
	if q.repeatable {
		q.OnShed(nil) // the job may be that of a middleware, and outlast the ResponseWriter
	}
	q.end()
	q.cancel(nil)
}

// Repeatable declares that the client can repeat or resume the request, and that it reads the current tree.
func (q *Request) Repeatable() {
	q.repeatable = true
	q.OnShed(func(cause error) {
		q.cancel(cause)
		_ = http.NewResponseController(q.w).SetWriteDeadline(time.Now()) // without deadlines, the write just lasts
	})
	q.Busy()
}

// Busy declares that the request reads the current tree until Idle is called, unless its job keeps one already.
func (q *Request) Busy() {
	if q.reading == nil {
		q.reading = q.KeepCurrent()
	}
}

// Idle declares that a stream waits for its next event, and releases what it needed for the last one.
func (q *Request) Idle() {
	q.Drop(q.reading)
	q.Release(account.Queries, q.buffer)
	q.reading, q.buffer = nil, 0
}

// streamBytes is the memory of an open stream: its goroutines and the buffers of its connection.
const streamBytes = account.SmallJob

// Stream records the fixed cost of a stream. It cannot fail, because locks wait on streams.
func (q *Request) Stream() { q.Record(account.Watches, max(q.Held(account.Watches), streamBytes)) }

// Buffer makes sure that the request has bytes for building one part of its response, such as one
// document or event. The parts reuse that memory, until Idle is called. It fails as
// [account.Job.Reserve] does.
func (q *Request) Buffer(ctx context.Context, bytes int64) error {
	err := q.Reserve(ctx, account.Queries, bytes-q.buffer)
	if err == nil {
		q.buffer = max(q.buffer, bytes)
	}
	return err
}

// Receive calls read, which reads the request's body, and lets the account shed the request meanwhile.
func (q *Request) Receive(ctx context.Context, read func() error) error {
	q.OnShed(func(cause error) {
		q.cancel(cause)
		_ = http.NewResponseController(q.w).SetReadDeadline(time.Now())
	})
	err := read()
	if q.OnShed(nil); q.repeatable {
		q.Repeatable()
	}
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, cluster.ErrBusy) {
		return cause
	}
	return err
}
