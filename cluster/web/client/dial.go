package client

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster/web/api"
)

// Unlike a node, the client remembers no DNS answers. Plain HTTP has no handshake that would keep a
// write from another cluster that has inherited an address.

// dialTimeout allows for one lost packet, and leaves time for the next address.
const dialTimeout = 2 * time.Second

// dial connects within dialTimeout after the name is resolved. net/http lets a dial outlive its request,
// and gives the connection to the next one.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, timer, release := withIdleTimer(ctx, api.MaxTimeout)
	defer release()
	var resolved sync.Once
	dialer := net.Dialer{Control: func(string, string, syscall.RawConn) error {
		resolved.Do(func() { timer.Reset(dialTimeout) })
		return nil
	}}
	conn, err := dialer.DialContext(ctx, network, address)
	if op, ok := errors.AsType[*net.OpError](err); ok && errors.Is(context.Cause(ctx), errIdleTimeout) {
		op.Err = dialTimeoutError{os.ErrDeadlineExceeded}
	}
	return conn, err
}

// dialTimeoutError behaves like the error for net.Dialer.Timeout.
type dialTimeoutError struct{ error }

func (dialTimeoutError) Timeout() bool        { return true }
func (dialTimeoutError) Is(target error) bool { return target == context.DeadlineExceeded }

// errResolving reports that a request was not sent because of a slow lookup. The dial continues, so
// the address is worth another attempt.
var errResolving = errors.New("the DNS lookup has not finished")

// dialTrace follows a request's way to a connection. Goroutines of net/http set its fields.
type dialTrace struct {
	// connected is set before anything is sent.
	connected atomic.Bool
	resolving atomic.Bool
}

// attach returns the context for the request. If yields is set, that context is cancelled when a lookup
// has taken dialTimeout, so that the next address gets its turn. It is released with its parent.
func (t *dialTrace) attach(ctx context.Context, yields bool) context.Context {
	var cancel context.CancelCauseFunc
	if yields {
		ctx, cancel = context.WithCancelCause(ctx)
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { t.connected.Store(true) },
		DNSDone: func(httptrace.DNSDoneInfo) { t.resolving.Store(false) },
		DNSStart: func(httptrace.DNSStartInfo) {
			if t.resolving.Store(true); !yields {
				return
			}
			time.AfterFunc(dialTimeout, func() {
				if t.resolving.Load() && !t.connected.Load() {
					cancel(errResolving)
				}
			})
		},
	})
}
