package main

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	wire "example.com/gstate/cluster/web/api"
)

// summarize returns the events of a stream as words: "reset", "+key" and "-key".
func summarize(t *testing.T, stream string) (words []string) {
	for line := range strings.Lines(stream) {
		data, ok := strings.CutPrefix(line, "data: ")
		if !ok {
			continue
		}
		var event wire.Event
		if err := json.Unmarshal([]byte(data), &event); err != nil {
			t.Fatal(err)
		}
		if event.Reset {
			words = append(words, "reset")
		}
		for _, child := range event.Children {
			sign := "+"
			if child.Deleted {
				sign = "-"
			}
			words = append(words, sign+child.Key)
		}
	}
	return words
}

func TestAgentsWatchOnlyTheirOwnApps(t *testing.T) {
	runPlane(t, 1, func(t *testing.T, p plane) {
		s, err := newStore(p.Node("a"))
		if err != nil {
			t.Fatal(err)
		}
		stopping, stop := context.WithCancel(t.Context())
		defer stop()
		feed := newFeed(stopping, s)
		var streams sync.WaitGroup
		watch := func(authorization string) *httptest.ResponseRecorder {
			request, response := httptest.NewRequest("GET", "/v1/watch?only-children=true", nil), httptest.NewRecorder()
			request.Header.Set("Authorization", authorization)
			streams.Go(func() { feed.ServeHTTP(response, request) })
			p.Advance(50 * time.Millisecond)
			return response
		}

		p.request(200, "PUT", shop, "", shopSpec)
		anonymous, nameless := watch(""), watch("Bearer ") // the empty name would match the app, which has no agent yet
		west, east, idle := watch("Bearer west"), watch("Bearer east"), watch("Bearer idle")
		p.request(200, "PUT", "/agents/west", "", "")
		for range 3 { // west expires
			p.Advance(agentTTL / 2)
			p.request(200, "PUT", "/agents/east", "", "")
		}
		p.request(200, "PUT", "/tenants/acme/apps/blog", "", `{"image":"blog:1","host":"blog.example"}`)
		stop()
		streams.Wait()

		if anonymous.Code != 401 || nameless.Code != 401 {
			t.Errorf("callers without a name get the statuses %d and %d, want 401", anonymous.Code, nameless.Code)
		}
		for response, want := range map[*httptest.ResponseRecorder][]string{
			west: {"reset", "+acme.apps.shop", "-acme.apps.shop"},
			east: {"reset", "+acme.apps.shop", "+acme.apps.blog"},
			idle: {"reset"},
		} {
			if got := summarize(t, response.Body.String()); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q:\n%s", got, want, response.Body)
			}
		}
	})
}
