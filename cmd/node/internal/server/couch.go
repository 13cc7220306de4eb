package server

import (
	"net/http"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/serve/httpserver"
)

// couchPort serves the CouchDB API on a port of its own, from the moment that port is bound.
type couchPort struct {
	authorize func(*http.Request) (web.Rights, error)
	// detail says what the node is waiting for.
	detail string
	// opened is closed when api is set.
	opened chan struct{}
	api    http.Handler
}

func newCouchPort(security securityConfig, config *runConfig) *couchPort {
	return &couchPort{authorize: security.authorize, detail: httpserver.StartDetail(config.Config.Mirror), opened: make(chan struct{})}
}

// open passes all waiting and later requests to node.
func (p *couchPort) open(node *cluster.Node) {
	p.api = couch.Handler(node, couch.Config{Authorize: p.authorize})
	close(p.opened)
}

// ServeHTTP implements http.Handler.
func (p *couchPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if httpserver.AwaitStart(r, time.Now(), p.opened) {
		p.api.ServeHTTP(w, withBearerToken(r))
		return
	}
	httpserver.Respond(w, http.StatusServiceUnavailable, "application/json", map[string]string{"error": "service_unavailable", "reason": p.detail})
}

// withBearerToken gives CouchDB clients the same permissions as on the main HTTP port. They pass the token as
// the password of any user, as in http://x:TOKEN@host:5984.
func withBearerToken(r *http.Request) *http.Request {
	_, token, ok := r.BasicAuth()
	if !ok {
		return r
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}
