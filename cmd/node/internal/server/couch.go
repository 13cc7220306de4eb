package server

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/startup"
)

// couchPort serves the CouchDB API on a port of its own, from the moment that port is bound.
type couchPort struct {
	server    *http.Server
	authorize func(*http.Request) (web.Rights, error)
	// detail says what the node is waiting for.
	detail string
	// opened is closed when api is set.
	opened chan struct{}
	api    http.Handler
	// served receives the result of serving.
	served chan error
	// shutdown stops the server, and waits for its requests. It is idempotent.
	shutdown func()
}

func serveCouch(listener net.Listener, security securityConfig, config *runConfig, logger hclog.Logger) *couchPort {
	server, middleware := newServer(security, config.connectionLimit(), logger)
	p := &couchPort{
		server: server, authorize: couchAuthorizer(security.authorize), detail: startup.Detail(config.Config.Mirror),
		opened: make(chan struct{}), served: make(chan error, 1),
	}
	server.Handler = middleware(p)
	p.shutdown = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), ShutdownTimeout)
		defer cancel()
		if server.Shutdown(ctx) != nil {
			_ = server.Close()
		}
	})
	go func() { p.served <- startup.Serve(server, listener) }()
	return p
}

// open passes all waiting and later requests to the node of s, which stops if the port fails.
func (p *couchPort) open(s *service.Service) {
	p.api = couch.Handler(s.Node, couch.Config{Authorize: p.authorize})
	close(p.opened)
	s.Go(func(ctx context.Context) error {
		select {
		case err := <-p.served:
			return err
		case <-ctx.Done():
			return nil
		}
	})
}

// ServeHTTP implements http.Handler.
func (p *couchPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if startup.Await(r, time.Now(), p.opened) {
		p.api.ServeHTTP(w, r)
		return
	}
	startup.Respond(w, http.StatusServiceUnavailable, "application/json", map[string]string{"error": "service_unavailable", "reason": p.detail})
}
