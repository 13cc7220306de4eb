package service

import (
	"net/http"
	"time"

	"example.com/gstate/internal/serve/httpserver"
)

// ServeHTTP serves the probes /healthz, /healthz/node, /readyz and /readyz/node, the admin API if it is mounted, and
// the service's routes. A request that cannot be served yet waits for up to 2 s, and then gets status 503.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.requests.canCancel(r) {
		s.serveUntracked(w, r)
		return
	}
	if s.accepting.Err() != nil {
		// A connection that is closed while it is idle can lose the request that is just being sent.
		w.Header().Set("Connection", "close")
	}
	switch arrived := time.Now(); {
	case r.URL.Path == livenessPath || r.URL.Path == nodeLivenessPath:
		s.serveLiveness(w, r)
	case r.URL.Path == readinessPath:
		s.serveReadiness(w, r)
	case r.URL.Path == nodeReadinessPath:
		respondReadiness(w, s.nodeReady())
	case s.options.ServeWithoutQuorum && !isClosed(s.ready) && s.serveEarly(w, r):
	case !httpserver.AwaitStart(r, arrived, s.opened):
		respondReadiness(w, s.openingReason())
	case s.serveAdmin(w, r):
	case !httpserver.AwaitStart(r, arrived, s.ready):
		respondReadiness(w, errSettingUp)
	case s.serveAdmin(w, r): // the setup function may have mounted it meanwhile
	case s.fallback == nil:
		s.Mux.ServeHTTP(w, r)
	default:
		s.handlerFor(r).ServeHTTP(w, r)
	}
}

// serveUntracked serves a request that does not come from the server of Run. The caller may use r again, so r keeps
// its context, and gets what middleware and servers expect a handler to leave in it.
func (s *Service) serveUntracked(w http.ResponseWriter, r *http.Request) {
	tracked := *r
	defer func() {
		if tracked.Form != nil {
			r.Form, r.PostForm, r.MultipartForm = tracked.Form, tracked.PostForm, tracked.MultipartForm
		}
		if tracked.Pattern != r.Pattern {
			r.Pattern = tracked.Pattern
		}
	}()
	s.requests.serve(s, w, &tracked)
}

// serveEarly serves r with the routes that exist before the setup has finished, and reports whether it has responded.
func (s *Service) serveEarly(w http.ResponseWriter, r *http.Request) bool {
	if httpserver.AwaitStart(r, s.began, s.ready); s.serveAdmin(w, r) {
		return true
	}
	settingUp := s.hasSetup && !isClosed(s.ready)
	handler := s.handlerFor(r)
	// Only a ServeMux can say that it has no route. Status 404 from another router may be about a missing record.
	if mux, ok := handler.(*http.ServeMux); ok && settingUp {
		if _, pattern := mux.Handler(r); pattern == "" {
			respondReadiness(w, s.startReason())
			return true
		}
	}
	if handler != nil {
		handler.ServeHTTP(w, r)
	}
	return handler != nil
}

// startReason returns why the routes of the setup are not served yet.
func (s *Service) startReason() error {
	if isClosed(s.opened) {
		return errSettingUp
	}
	return s.openingReason()
}

// handlerFor returns Mux if it has a route for r, and otherwise the fallback, which may be nil.
func (s *Service) handlerFor(r *http.Request) http.Handler {
	if _, pattern := s.Mux.Handler(r); pattern == "" {
		return s.fallback
	}
	return s.Mux
}
