package service

import (
	"errors"
	"net/http"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/httpserver"
)

const livenessPath, readinessPath, nodeReadinessPath = "/healthz", "/readyz", "/readyz/node"

func (s *Service) serveLiveness(w http.ResponseWriter, r *http.Request) {
	switch open := isClosed(s.opened); {
	case open && isClosed(s.Node.Done()):
		s.serveNodeProbe(w, r)
	case s.serveOwnProbe(w, r):
	case open:
		s.serveNodeProbe(w, r)
	default:
		httpserver.Respond(w, http.StatusOK, "application/json", map[string]string{"status": "ok"})
	}
}

func (s *Service) serveReadiness(w http.ResponseWriter, r *http.Request) {
	err := s.Ready(r.Context())
	switch _, ofService := errors.AsType[unreadyError](err); {
	case err == nil && s.serveOwnProbe(w, r):
	case ofService || s.options.ServeWithoutQuorum || !isClosed(s.ready):
		respondReadiness(w, err)
	default:
		s.serveNodeProbe(w, r)
	}
}

func (s *Service) serveNodeProbe(w http.ResponseWriter, r *http.Request) {
	if !s.serveAdmin(w, r) {
		s.requests.of(r).setKind(adminCall)
		s.probes.ServeHTTP(w, r)
	}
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
