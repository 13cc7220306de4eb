package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/go-hclog"
)

// Kind identifies the type of an RPC and selects its [Handler]. The numbers are
// part of the protocol between nodes and are never reused.
type Kind uint8

// kinds is the number of possible Kind values.
const kinds = 1 << 8

// Handler serves requests of one [Kind]. Each request runs on its own goroutine,
// and from is the caller's node ID.
//
// The context is cancelled when the caller gives up, the connection closes or the
// transport closes. The handler must then return promptly: [Transport.Close] waits
// for it, and the request counts against Config.MaxRequests until then. A handler
// that calls Close deadlocks. Panics are not recovered.
//
// The handler owns body, and the transport takes ownership of the response. If the
// handler returns an error, the response is ignored and the caller receives the
// message as a [*RemoteError].
type Handler func(ctx context.Context, from string, body []byte) ([]byte, error)

// Transport carries Raft traffic and RPCs between this node and its peers. Create
// one with [Open]. All methods are safe for concurrent use.
type Transport struct {
	cfg      Config
	log      hclog.Logger
	stateLog *stateLog
	listener net.Listener
	dialer   dialer
	// scheduler stretches the timeouts of the configuration.
	scheduler scheduler
	// handlers holds the handler for each kind, or nil.
	handlers [kinds]atomic.Pointer[Handler]
	// guestHandlers holds the handlers for guests. The channel is a semaphore that limits
	// concurrent guest requests.
	guestHandlers [kinds]atomic.Pointer[Handler]
	guests        chan struct{}
	// mirrors serves mirrors. They are rejected while it is nil.
	mirrors atomic.Pointer[MirrorService]
	// replication serves replication streams. They are rejected while it is nil.
	replication atomic.Pointer[ReplicationHandler]
	// dialRequests opens the RPC connection to a peer.
	dialRequests func(peer string) (*conn, serverLimits, error)
	// localWindow is the flow-control window for calls that this node makes to itself.
	localWindow *window
	// ctx is cancelled with the cause ErrClosed when the transport closes.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// received and sent count bytes.
	received, sent atomic.Uint64
	// running counts all goroutines. It is incremented only under mu, while closed is false.
	running sync.WaitGroup

	// mu is held only briefly, and no other lock is acquired under it.
	mu struct {
		sync.Mutex
		closed bool
		// conns holds every open connection, incoming and outgoing.
		conns map[*conn]struct{}
		// pending holds the incoming connections whose handshake or guest request has not been
		// read yet, oldest first. It has at most maxPendingHandshakes entries.
		pending []*conn
		// accepted is the number of connections that count towards Config.MaxConns.
		accepted int
		// mirrorConns is the number of connections from mirrors.
		mirrorConns int
		// peers holds the outgoing RPC connections by node ID, including dials in progress.
		peers map[string]*peer
		// layer receives incoming Raft connections. It is nil while Raft is not running.
		layer *streamLayer
	}
}

// maxPendingHandshakes limits the connections with a pending handshake, each of which can
// last up to Config.HandshakeTimeout. Beyond the limit, the oldest is closed.
const maxPendingHandshakes = 128

// Open starts listening at cfg.Listen and accepting connections. The context
// applies only to the setup. Requests that arrive before their handler is
// registered fail with [ErrNoHandler]. The error wraps [ErrConfig],
// [ErrAddressInUse] or an error from the Network. The caller must close the
// transport.
func Open(ctx context.Context, cfg Config) (*Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	listener, err := listen(ctx, cfg)
	if err != nil {
		return nil, err
	}
	warnOfBroadTrust(cfg.Network, cfg.Logger)
	t := newTransport(cfg)
	t.listener = listener
	t.start(t.accept)
	return t, nil
}

// newTransport returns a transport that does not listen.
func newTransport(cfg Config) *Transport {
	t := &Transport{
		cfg:         cfg,
		log:         cfg.Logger,
		stateLog:    newStateLog(cfg.Logger),
		dialer:      newDialer(cfg.Network, cfg.Logger),
		localWindow: newWindow(cfg.MaxRequests, cfg.MaxRequestBytes),
		guests:      make(chan struct{}, maxGuests),
	}
	t.scheduler = schedulerOf(t.dialer)
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	t.dialRequests = func(id string) (*conn, serverLimits, error) {
		return t.dial(t.ctx, id, streamRequests, t.cfg.MaxBodyBytes)
	}
	t.mu.conns = make(map[*conn]struct{})
	t.mu.peers = make(map[string]*peer)
	return t
}

// listen starts listening, and wraps ErrAddressInUse if the address is taken.
func listen(ctx context.Context, cfg Config) (net.Listener, error) {
	listener, err := cfg.Network.Listen(ctx, cfg.Listen)
	if err = withPOSIXErrno(err); errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: %w", ErrAddressInUse, err)
	}
	return listener, err
}

// Addr returns the listening address, with the actual port if port 0 was
// configured.
func (t *Transport) Addr() net.Addr { return t.listener.Addr() }

// Handle registers h for requests of the given kind, replacing any previous
// handler. A nil h removes the handler. Handle may be called at any time and does
// not affect requests in progress.
func (t *Transport) Handle(kind Kind, h Handler) { t.handlers[kind].Store(&h) }

// Disconnect closes all incoming and outgoing connections to the node with the
// given ID, for example after it has moved or left the cluster. Calls in flight
// fail with [ErrConnLost], and the next call dials again.
func (t *Transport) Disconnect(id string) {
	t.closeWhere(func(c *conn) bool { return c.peer == id })
}

// DisconnectAt is like [Transport.Disconnect], but closes only the connections that this
// transport has dialed at one address of the node.
func (t *Transport) DisconnectAt(id, address string) {
	t.closeWhere(func(c *conn) bool { return c.peer == id && c.dialed != "" && c.dialed == address })
}

// Close stops listening, closes every connection, and blocks until all goroutines
// and handlers have returned. Calls in flight fail with [ErrClosed]. Close may be
// called repeatedly and concurrently, and every call waits. The first call returns
// any error from closing the listener; later calls return nil.
func (t *Transport) Close() error {
	defer t.dialer.close()
	defer t.running.Wait()
	if !t.markClosed() {
		return nil
	}
	t.cancel(ErrClosed)
	t.localWindow.close()
	t.closeWhere(func(*conn) bool { return true })
	if t.listener == nil {
		return nil
	}
	return t.listener.Close()
}

// markClosed marks the transport as closed and reports whether it was open.
func (t *Transport) markClosed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := !t.mu.closed
	t.mu.closed = true
	return first
}

// start runs f on a goroutine that Close waits for. After Close it does nothing and returns false.
func (t *Transport) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return false
	}
	t.running.Go(f)
	return true
}
