package main

import (
	"context"
	"net/http"
	"strings"

	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// newFeed streams to each agent the apps that are placed on it. The streams end when stopping is canceled,
// because a server's shutdown would otherwise wait for them.
func newFeed(stopping context.Context, s store) http.Handler {
	feed := web.Feed(s.node, web.FeedConfig{Select: s.selectApps})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(stopping, cancel)()
		feed.ServeHTTP(w, r.WithContext(ctx))
	})
}

// selectApps also serves an agent whose registration has expired, which must learn that its apps have moved.
func (s store) selectApps(r *http.Request, _ tree.Path) (string, tree.Query, error) {
	agent, err := authenticate(r)
	if err != nil {
		return "", tree.Query{}, err
	}
	query, err := s.apps.Query(tree.Field("status.agent").Equals(agent))
	return agent, query, err
}

// authenticate takes the bearer token for the agent's name. A real service verifies a secret or a certificate here.
func authenticate(r *http.Request) (agent string, err error) {
	agent, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		return "", web.ErrUnauthenticated
	}
	return agent, nil
}
