// Package httpserver builds and runs the HTTP servers of gstate run and of package service: their timeouts, their
// limits on connections and headers, and their responses while the node opens.
package httpserver

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/shares"
)

const (
	// headerTimeout closes connections that send no request.
	headerTimeout = 5 * time.Second

	// bodyTimeout bounds a request body that no handler reads. The server drains such a body before
	// it sends an error response.
	bodyTimeout = 10 * time.Second

	// idleTimeout keeps the connection of a client that polls once a minute.
	idleTimeout = 2 * time.Minute

	// maxHeaderBytes fits the longest path plus a query. 64 keys of 1 KiB are 192 KiB when fully
	// percent-encoded.
	maxHeaderBytes = 512 << 10
)

// Connections returns the limit of connections to one port of a node that has config.
func Connections(config cluster.Config) int {
	budget := cmp.Or(config.MemoryBudget, max(cluster.ProcessMemoryLimit(), cluster.MinMemoryBudget))
	return shares.Divide(int64(min(budget, math.MaxInt64))).Connections
}

// New returns a server with the safeguards that suit any handler. It closes connections that send no request
// in time, and keeps at most the given number of them. It neither rejects nor interrupts a request.
func New(connections int, logger hclog.Logger) *http.Server {
	limiter := new(Ports).newLimiter(connections)
	return &http.Server{
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		ConnState:         limiter.idleChanged,
		ConnContext:       limiter.attach,
		ErrorLog:          ServerLog(logger),
	}
}

// NewAPI is Ports.NewAPI for the only port of a process.
func NewAPI(connections int, logger hclog.Logger) (_ *http.Server, middleware func(http.Handler) http.Handler) {
	return new(Ports).NewAPI(connections, logger)
}

// NewAPI is like New for a server that has only gstate's own routes, whose needs are known, so it limits the requests
// too. The middleware must wrap the server's handler. There is no write timeout, because watches are unbounded.
func (p *Ports) NewAPI(connections int, logger hclog.Logger) (_ *http.Server, middleware func(http.Handler) http.Handler) {
	server := New(connections, logger)
	server.ReadTimeout, server.MaxHeaderBytes = bodyTimeout, maxHeaderBytes
	return server, func(handler http.Handler) http.Handler {
		server.Handler = handler
		p.limitConnections(server, connections)
		return server.Handler
	}
}

// Port adapts an http.Server to service.Server. Its requests may outlast the node, because some end only with it.
type Port struct {
	server            *http.Server
	draining, stopped context.Context
	drain, stop       context.CancelFunc
}

// NewPort returns the Port of server.
func NewPort(server *http.Server) *Port {
	p := &Port{server: server}
	p.stopped, p.stop = context.WithCancel(context.Background())
	p.draining, p.drain = context.WithCancel(p.stopped)
	return p
}

// Serve serves the connections of listener, with TLS if the server has a TLSConfig. It returns nil when the last
// connection has closed after GracefulStop, or after Stop. If the listener fails, it returns that error at once,
// and the connections remain until Stop.
func (p *Port) Serve(listener net.Listener) (err error) {
	closed := make(chan struct{})
	context.AfterFunc(p.draining, func() {
		defer close(closed)
		if p.server.Shutdown(p.stopped) != nil {
			_ = p.server.Close()
		}
	})
	if p.server.TLSConfig != nil {
		err = p.server.ServeTLS(listener, "", "") // TLSConfig has the certificate
	} else {
		err = p.server.Serve(listener)
	}
	if !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	<-closed
	return nil
}

// GracefulStop closes the listener, and each connection once it is idle. It does not block.
func (p *Port) GracefulStop() { p.drain() }

// Stop closes all connections. It does not block.
func (p *Port) Stop() { p.stop() }
