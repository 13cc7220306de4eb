package service

import (
	"bytes"
	"net/http"
)

// noRouteText is the body with which net/http, and routers such as chi and Gin, report that no route matches.
const noRouteText = "404 page not found"

// serveIfRouted passes r to the fallback, and reports whether that has a route for it. If not, nothing has been sent.
func (s *Service) serveIfRouted(w http.ResponseWriter, r *http.Request) bool {
	if mux, ok := s.fallback.(*http.ServeMux); ok {
		_, pattern := mux.Handler(r)
		if pattern != "" {
			mux.ServeHTTP(w, r)
		}
		return pattern != ""
	}
	filter := &noRouteFilter{ResponseWriter: w}
	s.fallback.ServeHTTP(observe(filter, s.requests.of(r), r), r)
	if filter.release(); filter.noRoute {
		w.Header().Del("Content-Length")
	}
	return !filter.noRoute
}

// noRouteFilter drops a router's standard response to an unknown path. It passes any other response with status 404,
// such as that of a route for a missing record.
type noRouteFilter struct {
	http.ResponseWriter
	// held reports that status 404 is held back until the body begins, and sent that the response has begun.
	held, sent bool
	// noRoute reports that the response has been dropped.
	noRoute bool
}

func (w *noRouteFilter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *noRouteFilter) WriteHeader(status int) {
	if w.held = w.held || !w.sent && status == http.StatusNotFound; !w.held {
		w.sent = w.sent || status >= http.StatusOK
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *noRouteFilter) Write(p []byte) (int, error) {
	w.noRoute = w.noRoute || w.held && string(bytes.TrimSpace(p)) == noRouteText
	if w.release(); w.noRoute {
		return len(p), nil
	}
	return w.ResponseWriter.Write(p)
}

func (w *noRouteFilter) FlushError() error {
	if w.release(); w.noRoute {
		return nil
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// release sends a status that was held back, unless the response has been dropped.
func (w *noRouteFilter) release() {
	if w.sent = true; w.held && !w.noRoute {
		w.held = false
		w.ResponseWriter.WriteHeader(http.StatusNotFound)
	}
}
