package service

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	// unknownPath is a path that only a catch-all route matches.
	unknownPath = "/gstate-no-such-route"
	// slowProbe is the delay after which a probe may be waiting in a catch-all route.
	slowProbe = 250 * time.Millisecond
	// catchAllTimeout bounds the wait for such a route. By default, Kubernetes gives a probe 1 s.
	catchAllTimeout = 700 * time.Millisecond
	// maxAbandoned bounds the handlers that pile up in a catch-all route that ignores its context.
	maxAbandoned = 16
)

// ownProbeKey marks the context of a probe that a service has passed to its routes, which may pass it back.
type ownProbeKey struct{ service *Service }

// unlimitedKey marks the context of such a probe for Admit, whose refusal would take a busy service for a failed one.
// The path alone does not identify it, because the probe is compared with a request for unknownPath.
type unlimitedKey struct{}

// ownOutcome is what the service's own routes have made of a probe.
type ownOutcome int

const (
	// ownNoObjection means that the routes have passed the probe, or could not be asked.
	ownNoObjection ownOutcome = iota
	// ownNoRoute means that no route accepts the request.
	ownNoRoute
	// ownResponded means that the response of a route has been sent.
	ownResponded
)

// serveOwnProbe lets the service's own handler respond to a probe.
func (s *Service) serveOwnProbe(w http.ResponseWriter, r *http.Request) ownOutcome {
	if !s.servesRoutes() || r.Context().Value(ownProbeKey{s}) != nil ||
		slices.ContainsFunc(*s.mounts.Load(), func(m mount) bool { return m.prefix == "" }) {
		return ownNoObjection
	}
	ctx := context.WithValue(r.Context(), ownProbeKey{s}, true)
	marked := r.WithContext(context.WithValue(ctx, unlimitedKey{}, true))
	setUp, router := isClosed(s.ready), s.handlerFor(r)
	mux, pattern := findPattern(router, r)
	isExact := strings.HasSuffix(pattern, r.URL.Path)
	isParameter := strings.HasSuffix(pattern, "}") && !strings.HasSuffix(pattern, "...}")
	probe := probeIdentity{r.Method, r.Host, r.URL.Path, r.URL.RawQuery, pattern, setUp}
	var own *trialResponse
	switch {
	case isExact && mux == s.Mux:
		r.Pattern = pattern // for the middleware
		mux.ServeHTTP(w, marked)
		return ownResponded
	case isExact:
		own = try(router, marked, r.URL.Path)
		defer own.cancel()
		<-own.done
	case router == nil || isParameter || mux != nil && pattern == "" || s.known.lacksRoute(probe):
		return ownNoRoute
	default:
		// A handler whose client has left may respond with anything.
		if own = s.probeResponse(router, marked); own != nil && r.Context().Err() == nil {
			s.known.record(probe, own.status)
		}
	}
	switch {
	case own == nil || own.status < http.StatusMultipleChoices:
		return ownNoObjection
	case own.status < http.StatusInternalServerError:
		return ownNoRoute
	}
	maps.Copy(w.Header(), own.header)
	w.WriteHeader(own.status)
	_, _ = own.body.WriteTo(w) // fails only if the client is gone
	return ownResponded
}

// findPattern returns the innermost ServeMux that router visibly passes r to, and the pattern that matches there.
// If router is no ServeMux, it returns nil.
func findPattern(router http.Handler, r *http.Request) (mux *http.ServeMux, pattern string) {
	for {
		inner, ok := router.(*http.ServeMux)
		if !ok || strings.HasSuffix(pattern, r.URL.Path) {
			return mux, pattern
		}
		mux = inner
		router, pattern = mux.Handler(r)
	}
}

// probeResponse returns router's response to the probe r, or nil if that does not count.
//
// A router without a route for the probe may respond with a 404 or a login page, or may fail or block in a route that
// matches every path. So a server error or a delay counts only if unknownPath does not have it too. A 503 for
// readiness that arrives in time always counts.
func (s *Service) probeResponse(router http.Handler, r *http.Request) *trialResponse {
	slow, cancel := context.WithTimeout(r.Context(), slowProbe)
	defer cancel()
	limit, cancel := context.WithTimeout(r.Context(), catchAllTimeout)
	defer cancel()
	if s.abandoned.Load() >= maxAbandoned {
		return nil
	}
	own := try(router, r, r.URL.Path)
	defer s.abandon(own)
	passed := func() bool { return own.status < http.StatusInternalServerError }
	unready := func() bool { return own.status == http.StatusServiceUnavailable && r.URL.Path == readinessPath }
	prompt := await(slow, own.done)
	if prompt && (passed() || unready()) {
		return own
	}
	// Half of the limit is left to the probes themselves, so that a blocked catch-all route cannot hide a failure.
	if s.abandoned.Load() < maxAbandoned/2 {
		other := try(router, r, unknownPath)
		defer s.abandon(other)
		if await(limit, other.done) {
			if <-own.done; !passed() && own.status == other.status && !unready() {
				return nil
			}
			return own
		}
	}
	if prompt || await(limit, own.done) && unready() {
		return own
	}
	return nil
}

// try passes a request like r for path to router, in a new goroutine. A panic counts as status 500.
func try(router http.Handler, r *http.Request, path string) *trialResponse {
	ctx, cancel := context.WithCancel(r.Context())
	w, r := &trialResponse{header: make(http.Header), cancel: cancel}, r.Clone(ctx)
	r.URL.Path, r.Body, r.ContentLength = path, http.NoBody, 0 // the handler may outlast the probe's body
	r.RequestURI = r.URL.RequestURI()
	w.done = spawn(func() {
		defer func() {
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		router.ServeHTTP(w, r)
	})
	return w
}

// abandon cancels the request of w, and counts its handler until that returns.
func (s *Service) abandon(w *trialResponse) {
	if w.cancel(); !isClosed(w.done) {
		s.abandoned.Add(1)
		go func() {
			<-w.done
			s.abandoned.Add(-1)
		}()
	}
}

// trialResponse stores a server error. It cancels the request for any other response, which may be endless.
type trialResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
	cancel context.CancelFunc
	// done is closed when the handler has returned. Until then, only the handler may use the response.
	done <-chan struct{}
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
