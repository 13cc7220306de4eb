package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/opening"
	"example.com/gstate/internal/descriptors"
	"example.com/gstate/internal/logqueue"
	"example.com/gstate/internal/serve/heaplimit"
	"example.com/gstate/internal/serve/httpserver"
	"example.com/gstate/internal/serve/nodeflags"
)

// Defaults of [Options].
const (
	// DefaultDrainDelay lets a load balancer that probes every second notice that the service is not ready.
	DefaultDrainDelay = 2 * time.Second
	// DefaultShutdownTimeout, with DefaultDrainDelay and the preStop sleep of 10 s in the shipped manifests, fits
	// in the 30 s after which Kubernetes kills a pod.
	DefaultShutdownTimeout = 17 * time.Second
)

// Options configures [Run]. The zero value is valid.
type Options struct {
	// Server serves the service's requests. Run replaces its Handler, which then serves only the requests that match no
	// pattern of [Service].Mux. A nil Handler serves nothing: to keep the routes of [http.DefaultServeMux], name it.
	// The server serves HTTPS if it has a TLSConfig, which must have the certificate. Without an
	// ErrorLog, it logs to the node's logger. Run adds no timeouts or limits to it. The default server limits the number of
	// idle connections to between 1,536 and 4,096, depending on the memory budget, and closes them after 2 minutes. It limits
	// neither the number of requests nor the time for a body. On any server, gstate's watches and long polls can get status 429
	// when the process is running out of file descriptors.
	//
	// If Server is nil or has no Addr, and Listener is nil, Run listens on the address in the environment variable
	// GSTATE_HTTP or else on 127.0.0.1:8001, and with the node's certificate if it has one. An address without a host
	// means all interfaces, except in dev mode without GSTATE_CERTS or GSTATE_INSECURE_PLAINTEXT.
	Server *http.Server
	// Listener, if not nil, is used instead of the server's address. Run closes it. Only on a port that Run opens itself
	// does Linux end the connection of a vanished client within a minute.
	Listener net.Listener
	// Middleware, if not nil, wraps the handler of all requests, including the probes and the admin API.
	Middleware func(http.Handler) http.Handler
	// NoHTTP makes Run open no HTTP port, for a worker or a program with only other servers. See [Service.Serve] and
	// [Service.OnReady].
	NoHTTP bool
	// Ready, if not nil, is a further condition of readiness, such as a ping of a database. It is called for each probe
	// that would otherwise succeed, possibly concurrently. The response includes the text of its error.
	Ready func(context.Context) error
	// ServeWithoutQuorum keeps the service's routes and /readyz up while the node is not ready, which /readyz/node then
	// reports. A rolling deploy must wait for that probe. The option also sets [cluster.Config].ServeWithoutQuorum, so that
	// a restarted member serves local reads, settings and watches from its stored state.
	//
	// The setup function is called as soon as the node is open, so it should leave writes and linearizable reads to
	// handlers and workers. The service turns ready once the node has caught up, or after 3 to 4 s without a leader. In the
	// first case, it waits up to 2 s more for the setup.
	//
	// A mirror or a joining member does not even open without a quorum. If the setup has not finished 2 s after the start,
	// the service therefore serves the routes that it has: those of Server and Starting. Other paths get status 503, unless
	// there is a catch-all route. A Server.Handler other than an [http.ServeMux] counts as one, so let its 404 handler
	// respond with 503 until the setup has finished, or add all routes before calling Run. A restarted member that is
	// catching up can take 5 s to open, so the same holds for it.
	//
	// A full disk or a failed automatic restore counts as having no leader. A member at a new address can need more than 3 s
	// to find its leader, above all without join addresses, and serves its stored state meanwhile. A member without stored
	// state turns ready too, and its settings return their defaults with [cluster.ErrNotReady]. A node that fails, for
	// example because of its disk, still shuts the service down.
	ServeWithoutQuorum bool
	// Starting, if not nil, is called before the node opens, while [Service].Node is nil. It can add routes and servers
	// that do not need the node. It must not block. If it returns an error, the service shuts down.
	Starting func(*Service) error
	// Opened, if not nil, is called when the node has opened, which may be long before it is ready. It must
	// not block. If it returns an error, the service shuts down.
	Opened func(*Service) error
	// DrainDelay is how long the service keeps accepting requests after it has turned unready, so that load
	// balancers stop sending them first. The default is [DefaultDrainDelay], or none in dev mode. A negative
	// value means none.
	DrainDelay time.Duration
	// ShutdownTimeout bounds the rest of the shutdown. Requests may take the first 40 % of it, the handlers of
	// canceled requests a further 30 %, and workers until 90 % have passed. The default is [DefaultShutdownTimeout].
	ShutdownTimeout time.Duration
}

// Run serves HTTP, opens a node, and calls setup once that node is ready. setup, which may be nil, adds routes to
// [Service].Mux and starts workers with [Service.Go]. Run then blocks until ctx is done or something fails.
//
// From the first moment, /healthz responds with status 200. /readyz and all other routes respond with 503 until
// setup has returned. After that, /readyz reports whether the node is ready. A probe also fails if the service's own
// route for it does. [Options].Ready and [Options].ServeWithoutQuorum change these conditions. Neither they nor the
// service's routes affect /healthz/node, which fails only if the node has stopped, or /readyz/node, which fails while the
// node is not ready or the service is starting or shutting down. Use /healthz/node for liveness.
//
// When ctx is done, Run turns unready, drains the requests, ends the watches and other event streams, stops the
// workers so that they release their locks and partitions, hands over the leadership, and closes the node. It then
// returns nil. If the node, the server, setup or a worker fails, Run shuts down in the same way and returns the cause.
//
// Hijacked connections are not drained, except for the requests of h2c with prior knowledge. A response that is flushed as
// text/event-stream or application/x-ndjson, and is neither an attachment nor of a declared length, is drained for at most
// 2 s, or until it has been idle for 1 s. Run then cancels the remaining requests, and keeps the node open for their handlers.
// The package comment has the limits for each kind of request.
//
// Run aborts a canceled stream, and any other canceled response with status 200 or 206 that may have been cut, so that the
// client does not take it for complete. Such a response is delivered only if it began before the cancellation, with a
// Content-Length, and has reached that length. On a connection of package h2c with prior knowledge, Run aborts all
// responses that are unfinished at the time limit.
//
// If cfg has no Logger, the node logs to [slog.Default]. If cfg has a HeapLimit and the process has no GOMEMLIMIT, Run
// gives the garbage collector a matching limit until it returns.
//
// Run changes no signal. If standard error is a pipe, SIGPIPE ends the program at the first line after the reader has
// exited. To prevent that, call signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE). Do not use [os/signal.Ignore],
// because child processes inherit an ignored signal.
func Run(ctx context.Context, cfg cluster.Config, options Options, setup func(*Service) error) error {
	defer func() {
		if options.Listener != nil {
			options.Listener.Close()
		}
	}()
	if cfg.Logger == nil {
		cfg.Logger = cluster.Slog(slog.Default())
	}
	logs := logqueue.Wrap(cfg.Logger) // the node shares this queue
	defer logs.Flush()
	cfg.Logger = logs
	if err := cfg.Validate(); err != nil {
		return err
	}
	// The address is bound first, so that a bad one causes no election.
	options, err := options.withDefaults(cfg)
	if err != nil {
		return err
	}
	// Open would take the soft limit for the available memory. That is right only if the program has chosen a lower one.
	if available := max(cluster.ProcessMemoryLimit(), cluster.MinMemoryBudget); cfg.HeapLimit >= heaplimit.Live(available) {
		cfg.MemoryBudget = cmp.Or(cfg.MemoryBudget, available)
	}
	defer heaplimit.Set(heaplimit.SoftFor(cfg.HeapLimit))()
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s := newService(ctx, options, fail)
	if s.mirror, s.hasSetup = cfg.Mirror, setup != nil; !options.NoHTTP {
		s.serveHTTPPort()
	}
	err = s.run(running, cfg, options, setup)
	return cmp.Or(err, s.shutdown(cfg)) // a worker's error may only be the result of the node's
}

// serveHTTPPort starts the server of the options. Requests are tracked outside the middleware, which may use the node
// too, and which then shares its Request and its ResponseWriter with the handlers.
func (s *Service) serveHTTPPort() {
	server, handler := s.options.Server, http.Handler(s)
	if s.fallback = server.Handler; s.options.Middleware != nil {
		handler = s.options.Middleware(s)
	}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		httpserver.LimitKeepAlive(w, r)
		s.requests.serve(handler, w, r)
	})
	s.requests.server, server.ConnState = server, observeH2C(server.ConnState)
	own := server.ConnContext
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		if own != nil {
			ctx = own(ctx, conn)
		}
		return descriptors.WithConn(ctx, conn)
	}
	s.Serve(s.options.Listener, httpserver.NewPort(server))
}

// withDefaults returns the options with both durations and, unless NoHTTP is set, a Server and a Listener.
func (o Options) withDefaults(cfg cluster.Config) (_ Options, err error) {
	if o.ShutdownTimeout < 0 {
		return o, fmt.Errorf("%w: ShutdownTimeout is %v, which is negative", cluster.ErrInvalid, o.ShutdownTimeout)
	}
	o.ShutdownTimeout = cmp.Or(o.ShutdownTimeout, DefaultShutdownTimeout)
	if o.DrainDelay == 0 && !cfg.Dev {
		o.DrainDelay = DefaultDrainDelay
	}
	switch {
	case o.NoHTTP && (o.Server != nil || o.Listener != nil || o.Middleware != nil):
		return o, fmt.Errorf("%w: NoHTTP conflicts with Server, Listener and Middleware; unset it or them", cluster.ErrInvalid)
	case o.NoHTTP:
		return o, nil
	case o.Server != nil:
		return o.withListener(cfg)
	}
	o.Server = httpserver.New(httpserver.Connections(cfg), cfg.Logger.Named("http"))
	if o, err = o.withListener(cfg); err == nil {
		o.Listener = httpserver.LimitHeaders(o.Listener)
	}
	return o, err
}

// withListener returns the options with a Listener for their Server, and completes that server.
func (o Options) withListener(cfg cluster.Config) (_ Options, err error) {
	o.Server.ErrorLog = cmp.Or(o.Server.ErrorLog, httpserver.ServerLog(cfg.Logger.Named("http")))
	switch variable := nodeflags.EnvironmentName("http"); {
	case o.Listener != nil:
	case o.Server.Addr != "":
		o.Listener, err = httpserver.Listen(o.Server.Addr)
	default:
		o.Server.TLSConfig = cmp.Or(o.Server.TLSConfig, nodeflags.HTTPS(cfg))
		address := nodeflags.WithColon(cmp.Or(os.Getenv(variable), nodeflags.DefaultHTTPAddress))
		if cfg.Dev && cfg.Network == nil {
			nodeflags.OnLoopback(&address)
		}
		if o.Listener, err = httpserver.Listen(address); err != nil {
			return o, fmt.Errorf("%w; set %s to another host:port", err, variable)
		}
		cfg.Logger.Info("serving HTTP", "address", o.Listener.Addr().String(), "tls", o.Server.TLSConfig != nil)
	}
	return o, err
}

// run opens the node and sets the service up. It returns when ctx is done, or with an error if the node has failed.
func (s *Service) run(ctx context.Context, cfg cluster.Config, options Options, setup func(*Service) error) error {
	if cfg.Dev && cfg.Dir == "" {
		cfg.Logger.Warn("dev mode: all data is in memory and is lost at exit; set a data directory to keep it")
	}
	if options.Starting != nil {
		if err := options.Starting(s); err != nil {
			return err
		}
	}
	if options.ServeWithoutQuorum {
		cfg.ServeWithoutQuorum = true
		s.Go(s.turnReadyInOutage)
	}
	ctx = s.opening.Observe(ctx)
	node, err := openUntil(ctx, options.ShutdownTimeout, func(ctx context.Context) (*cluster.Node, error) { return cluster.Open(ctx, cfg) })
	if node == nil {
		return err
	}
	if s.setNode(node); options.ServeWithoutQuorum {
		opening.LoadingWhile(ctx, s.canCatchUp)
		s.Go(s.turnReadyWithNode)
	}
	if options.Opened != nil {
		if err := options.Opened(s); err != nil {
			return err
		}
	}
	if setup == nil {
		close(s.ready)
	} else {
		s.Go(func(ctx context.Context) error {
			var err error
			if !options.ServeWithoutQuorum {
				err = node.WaitReady(ctx)
			}
			if err == nil {
				err = setup(s)
			}
			if err == nil {
				close(s.ready)
			}
			return err
		})
	}
	close(s.opened)
	select {
	case <-ctx.Done():
	case <-node.Done():
	}
	if node.Err() != nil || isClosed(node.Done()) {
		return fmt.Errorf("node stopped unexpectedly: %w", cmp.Or(node.Err(), cluster.ErrClosed))
	}
	return nil
}

// openUntil returns the opened node, or no node and no error if ctx ends the start.
// Reading the data directory cannot be interrupted. If that outlasts ctx by
// timeout, it is left to end with the process, which is as safe as a crash.
func openUntil(ctx context.Context, timeout time.Duration, open func(context.Context) (*cluster.Node, error)) (*cluster.Node, error) {
	var node *cluster.Node
	done := make(chan error, 1)
	go func() {
		var err error
		node, err = open(ctx)
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		select {
		case err = <-done:
		case <-time.After(timeout):
			return nil, nil
		}
	}
	if ctx.Err() != nil && (errors.Is(err, context.Cause(ctx)) || errors.Is(err, ctx.Err())) {
		return nil, nil
	}
	return node, err
}
