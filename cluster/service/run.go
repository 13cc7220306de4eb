package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/heaplimit"
	"example.com/gstate/internal/nodeflags"
	"example.com/gstate/internal/startup"
)

// Defaults of [Options].
const (
	// DefaultDrainDelay lets a load balancer that probes every second notice that the service is not ready.
	DefaultDrainDelay = 2 * time.Second
	// DefaultShutdownTimeout, with DefaultDrainDelay and the preStop sleep of 10 s in the shipped manifests, fits
	// in the 30 s after which Kubernetes kills a pod.
	DefaultShutdownTimeout = 17 * time.Second
)

// headerTimeout closes the connections of the default server that send no request.
const headerTimeout = 5 * time.Second

// Options configures [Run]. The zero value is valid.
type Options struct {
	// Server serves the service's requests. Run replaces its Handler, which then serves only the requests that match no
	// pattern of [Service].Mux. It serves HTTPS if it has a TLSConfig, which must have the certificate. Without an
	// ErrorLog, it logs to the node's logger.
	//
	// If Server is nil or has no Addr, and Listener is nil, Run listens on the address in the environment variable
	// GSTATE_HTTP or else on 127.0.0.1:8001, and with the node's certificate if it has one. An address without a host
	// means all interfaces, except in dev mode without GSTATE_CERTS or GSTATE_INSECURE_PLAINTEXT.
	Server *http.Server
	// Listener, if not nil, is used instead of the server's address. Run closes it.
	Listener net.Listener
	// Middleware, if not nil, wraps the handler of all requests, including the probes and the admin API.
	Middleware func(http.Handler) http.Handler
	// Opened, if not nil, is called when the node has opened, which may be long before it is ready. It must
	// not block. If it returns an error, the service shuts down.
	Opened func(*Service) error
	// DrainDelay is how long the service keeps accepting requests after it has turned unready, so that load
	// balancers stop sending them first. The default is [DefaultDrainDelay], or none in dev mode. A negative
	// value means none.
	DrainDelay time.Duration
	// ShutdownTimeout bounds the rest of the shutdown. Requests may take the first 40 % of it, and workers until
	// 90 % have passed. The default is [DefaultShutdownTimeout].
	ShutdownTimeout time.Duration
}

// Run serves HTTP, opens a node, and calls setup once that node is ready. setup, which may be nil, adds routes to
// [Service].Mux and starts workers with [Service.Go]. Run then blocks until ctx is done or something fails.
//
// From the first moment, /healthz responds with status 200. /readyz and all other routes respond with 503 until
// setup has returned. After that, /readyz reports whether the node is ready.
//
// When ctx is done, Run turns unready, drains the requests, ends the watches and other event streams, stops the
// workers so that they release their locks and partitions, hands over the leadership, and closes the node. It then
// returns nil. If the node, the server, setup or a worker fails, Run shuts down in the same way and returns the cause.
//
// A response counts as a stream once it has been hijacked, or flushed with the content type text/event-stream or
// application/x-ndjson. Run waits for any other response as for an ordinary request.
//
// If cfg has no Logger, the node logs to [slog.Default]. If cfg has a HeapLimit and the process has no GOMEMLIMIT, Run
// gives the garbage collector a matching limit until it returns.
func Run(ctx context.Context, cfg cluster.Config, options Options, setup func(*Service) error) error {
	defer func() {
		if options.Listener != nil {
			options.Listener.Close()
		}
	}()
	if cfg.Logger == nil {
		cfg.Logger = cluster.Slog(slog.Default())
	}
	if err := cfg.Validate(); err != nil {
		return err
	}
	// The address is bound first, so that a bad one causes no election.
	options, err := options.withDefaults(cfg)
	if err != nil {
		return err
	}
	defer limitHeap(cfg.HeapLimit)()
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s, server := newService(ctx, fail), options.Server
	s.mirror, s.fallback, server.Handler = cfg.Mirror, server.Handler, s
	if options.Middleware != nil {
		server.Handler = options.Middleware(s)
	}
	server.Handler = s.requests.count(server.Handler)
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		if err := startup.Serve(server, options.Listener); err != nil {
			s.report(err)
		}
	})
	err = s.run(running, cfg, options, setup)
	return cmp.Or(err, s.shutdown(cfg, options)) // a worker's error may only be the result of the node's
}

// withDefaults returns the options with a Server, a Listener and both durations.
func (o Options) withDefaults(cfg cluster.Config) (_ Options, err error) {
	if o.ShutdownTimeout < 0 {
		return o, fmt.Errorf("%w: ShutdownTimeout is %v, which is negative", cluster.ErrInvalid, o.ShutdownTimeout)
	}
	o.ShutdownTimeout = cmp.Or(o.ShutdownTimeout, DefaultShutdownTimeout)
	if o.DrainDelay == 0 && !cfg.Dev {
		o.DrainDelay = DefaultDrainDelay
	}
	if o.Server == nil {
		o.Server = &http.Server{ReadHeaderTimeout: headerTimeout}
	}
	o.Server.ErrorLog = cmp.Or(o.Server.ErrorLog, startup.ServerLog(cfg.Logger.Named("http")))
	switch variable := nodeflags.EnvironmentName("http"); {
	case o.Listener != nil:
	case o.Server.Addr != "":
		o.Listener, err = net.Listen("tcp", o.Server.Addr)
	default:
		o.Server.TLSConfig = cmp.Or(o.Server.TLSConfig, nodeflags.HTTPS(cfg))
		address := nodeflags.WithColon(cmp.Or(os.Getenv(variable), nodeflags.DefaultHTTPAddress))
		if cfg.Dev && cfg.Network == nil {
			nodeflags.OnLoopback(&address)
		}
		if o.Listener, err = net.Listen("tcp", address); err != nil {
			return o, fmt.Errorf("%w; set %s to another host:port", err, variable)
		}
		cfg.Logger.Info("serving HTTP", "address", o.Listener.Addr().String(), "tls", o.Server.TLSConfig != nil)
	}
	return o, err
}

// limitHeap gives the garbage collector a limit unless it has one, and returns a function that removes it.
// Without a limit, the heap grows to twice its live size.
func limitHeap(live uint64) (undo func()) {
	if live == 0 || os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) != math.MaxInt64 {
		return func() {}
	}
	debug.SetMemoryLimit(int64(heaplimit.SoftFor(live)))
	return func() { debug.SetMemoryLimit(math.MaxInt64) }
}

// run opens the node and sets the service up. It returns when ctx is done, or with an error if the node has failed.
func (s *Service) run(ctx context.Context, cfg cluster.Config, options Options, setup func(*Service) error) error {
	if cfg.Dev && cfg.Dir == "" {
		cfg.Logger.Warn("dev mode: all data is in memory and is lost at exit; set a data directory to keep it")
	}
	node, err := openUntil(ctx, options.ShutdownTimeout, func(ctx context.Context) (*cluster.Node, error) { return cluster.Open(ctx, cfg) })
	if node == nil {
		return err
	}
	if s.setNode(node); options.Opened != nil {
		if err := options.Opened(s); err != nil {
			return err
		}
	}
	if setup == nil {
		close(s.ready)
	} else {
		s.Go(func(ctx context.Context) error {
			err := node.WaitReady(ctx)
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

// shutdown stops the service in the order that Run describes, and returns the failures of its workers and its server.
func (s *Service) shutdown(cfg cluster.Config, options Options) error {
	s.stopping.Store(true)
	if options.DrainDelay > 0 && isClosed(s.ready) && !isClosed(s.Node.Done()) {
		cfg.Logger.Info("shutting down after the drain delay", "drain_delay", options.DrainDelay)
		time.Sleep(options.DrainDelay)
	}
	ctx, cancel := context.WithTimeout(context.Background(), options.ShutdownTimeout)
	defer cancel()
	forRequests, cancel := context.WithTimeout(ctx, options.ShutdownTimeout/10*4)
	defer cancel()
	forWorkers, cancel := context.WithTimeout(ctx, options.ShutdownTimeout/10*9)
	defer cancel()

	var closing sync.WaitGroup
	defer closing.Wait()
	closing.Go(func() {
		if options.Server.Shutdown(ctx) != nil {
			_ = options.Server.Close()
		}
	})
	if left := s.requests.drain(forRequests); left > 0 {
		cfg.Logger.Warn("canceling the requests that have not finished in time for the shutdown", "requests", left)
	}
	s.requests.end()
	err := s.stopWorkers(forWorkers)
	if s.Node != nil {
		err = errors.Join(err, s.Node.Shutdown(ctx))
	}
	return err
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
