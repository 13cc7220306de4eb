package service

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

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

// serveOwnProbe lets the service's own handler respond to a probe, and reports whether it has.
//
// Only Mux can say whether it has the route. Any other router has to be tried, and may respond with a 404, a login
// page or the error of a route that matches every path. Only a server error that is specific to the probe counts then,
// and any 503 for readiness.
func (s *Service) serveOwnProbe(w http.ResponseWriter, r *http.Request) bool {
	if !s.servesRoutes() || slices.ContainsFunc(*s.mounts.Load(), func(m mount) bool { return m.prefix == "" }) {
		return false
	}
	if _, pattern := s.Mux.Handler(r); strings.HasSuffix(pattern, r.URL.Path) {
		s.Mux.ServeHTTP(w, r)
		return true
	}
	own := s.try(r, r.URL.Path)
	unready := own.status == http.StatusServiceUnavailable && r.URL.Path == readinessPath
	if own.status < http.StatusInternalServerError || !unready && s.try(r, "/gstate-no-such-route").status == own.status {
		return false
	}
	maps.Copy(w.Header(), own.header)
	w.WriteHeader(own.status)
	_, _ = own.body.WriteTo(w) // fails only if the client is gone
	return true
}

// try returns the response of the service's routes to a request like r for path. A panic counts as status 500.
func (s *Service) try(r *http.Request, path string) (w *trialResponse) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	w, r = &trialResponse{header: make(http.Header), cancel: cancel}, r.Clone(ctx)
	r.URL.Path = path
	defer func() {
		if recover() != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}()
	if handler := s.handlerFor(r); handler != nil {
		handler.ServeHTTP(w, r)
	}
	return w
}

// trialResponse stores a server error. It cancels the request for any other response, which may be endless.
type trialResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
	cancel context.CancelFunc
}

func (w *trialResponse) Header() http.Header { return w.header }
func (w *trialResponse) Flush()              { w.WriteHeader(http.StatusOK) }

func (w *trialResponse) WriteHeader(status int) {
	if w.status != 0 || status < http.StatusOK {
		return
	}
	if w.status = status; status < http.StatusInternalServerError {
		w.cancel()
	}
}

func (w *trialResponse) Write(p []byte) (int, error) {
	const limit = 1 << 20
	if w.WriteHeader(http.StatusOK); w.body.Len()+len(p) > limit {
		return 0, io.ErrShortWrite
	}
	return w.body.Write(p)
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
