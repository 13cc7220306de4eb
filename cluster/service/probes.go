package service

import (
	"errors"
	"net/http"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/serve/httpserver"
)

const (
	livenessPath, readinessPath = "/healthz", "/readyz"
	// The service's own routes have no part in these probes.
	nodeLivenessPath, nodeReadinessPath = "/healthz/node", "/readyz/node"
)

func (s *Service) serveLiveness(w http.ResponseWriter, r *http.Request) {
	open, own := isClosed(s.opened), ownNoObjection
	if r.URL.Path == livenessPath && (!open || !isClosed(s.Node.Done())) {
		own = s.serveOwnProbe(w, r)
	}
	switch {
	case own == ownResponded:
	case open:
		s.serveNodeProbe(w, r, own)
	default:
		httpserver.Respond(w, http.StatusOK, "application/json", map[string]string{"status": "ok"})
	}
}

func (s *Service) serveReadiness(w http.ResponseWriter, r *http.Request) {
	own, err := ownNoObjection, s.Ready(r.Context())
	if err == nil {
		own = s.serveOwnProbe(w, r)
	}
	switch _, ofService := errors.AsType[unreadyError](err); {
	case own == ownResponded:
	case ofService || s.options.ServeWithoutQuorum || !isClosed(s.ready):
		respondReadiness(w, err)
	default:
		s.serveNodeProbe(w, r, own)
	}
}

// serveNodeProbe responds with the node's probe, which would reject the parameters and methods that are meant for the
// service's own route. A method without such a route stays rejected, because a success would bypass the route for GET.
func (s *Service) serveNodeProbe(w http.ResponseWriter, r *http.Request, own ownOutcome) {
	if s.serveAdmin(w, r) {
		return
	}
	s.requests.of(r).setKind(adminCall)
	plain := r.Clone(r.Context())
	plain.URL.RawQuery = ""
	if own != ownNoRoute && r.Method != http.MethodHead {
		plain.Method = http.MethodGet
	}
	s.probes.ServeHTTP(w, plain)
}

// respondReadiness responds with status 200, or with 503 and the reason if there is one.
func respondReadiness(w http.ResponseWriter, reason error) {
	if reason == nil {
		httpserver.Respond(w, http.StatusOK, "application/json", map[string]string{"status": "ready"})
		return
	}
	const status = http.StatusServiceUnavailable
	httpserver.Respond(w, status, api.ProblemType, api.Problem{Type: "about:blank", Title: http.StatusText(status), Status: status, Code: api.CodeNotReady, Detail: reason.Error()})
}
