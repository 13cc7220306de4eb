package service

import (
	"net/http"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/startup"
)

const (
	livenessPath, readinessPath = "/healthz", "/readyz"

	settingUp    = "not ready: the service is starting; it is waiting for its node to be ready, or setting up its routes"
	shuttingDown = "not ready: the service is shutting down"
)

// ServeHTTP serves the probes /healthz and /readyz, the admin API if it is mounted, and the service's routes. A
// request that cannot be served yet waits for up to 2 s, and then gets status 503.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.stopping.Load() {
		// A connection that is closed while it is idle can lose the request that is just being sent.
		w.Header().Set("Connection", "close")
	}
	if r.URL.Path == livenessPath || r.URL.Path == readinessPath {
		s.probe(w, r)
		return
	}
	arrived := time.Now()
	switch {
	case !startup.Await(r, arrived, s.opened):
		notReady(w, startup.Detail(s.mirror))
	case s.serveAdmin(w, r):
	case !startup.Await(r, arrived, s.ready):
		notReady(w, settingUp)
	case s.serveAdmin(w, r): // the setup function may have mounted it meanwhile
	default:
		s.requests.serve(s.handlerFor(r), w, r)
	}
}

func (s *Service) handlerFor(r *http.Request) http.Handler {
	if s.fallback != nil {
		if _, pattern := s.Mux.Handler(r); pattern == "" {
			return s.fallback
		}
	}
	return s.Mux
}

// probe serves a liveness or readiness probe. The node's own reason for not being ready is the more useful one.
func (s *Service) probe(w http.ResponseWriter, r *http.Request) {
	switch liveness, open := r.URL.Path == livenessPath, isClosed(s.opened); {
	case liveness && !open:
		startup.Respond(w, http.StatusOK, "application/json", map[string]string{"status": "ok"})
	case !liveness && s.stopping.Load():
		notReady(w, shuttingDown)
	case !open:
		notReady(w, startup.Detail(s.mirror))
	case !liveness && !isClosed(s.ready) && s.Node.Status().NotReady == nil:
		notReady(w, settingUp)
	case !s.serveAdmin(w, r):
		s.probes.ServeHTTP(w, r)
	}
}

func notReady(w http.ResponseWriter, detail string) {
	const status = http.StatusServiceUnavailable
	startup.Respond(w, status, api.ProblemType, api.Problem{Type: "about:blank", Title: http.StatusText(status), Status: status, Code: api.CodeNotReady, Detail: detail})
}
