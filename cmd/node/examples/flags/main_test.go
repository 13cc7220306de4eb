package main

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
)

// start runs an instance of the service until the test ends.
func start(t *testing.T, c *clustertest.Cluster, id string) *service {
	s := newService(id, c.Node(id))
	go s.follow(t.Context())
	return s
}

// send sends a request to an instance and returns the text of the answer.
func send(t *testing.T, s *service, method, target, body string) string {
	answer := httptest.NewRecorder()
	s.handler().ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body)))
	return answer.Body.String()
}

func TestFlagIsChangedOnAllInstancesAtOnce(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		a, b := start(t, c, "a"), start(t, c, "b")
		c.Advance(time.Second)
		if page := send(t, a, "GET", "/?user=anna", ""); page != "Hello anna, this is instance a.\n" {
			t.Errorf("at first the page is %q", page)
		}
		send(t, b, "PATCH", "/flags", `{"newCheckout": 100}`)
		send(t, a, "PATCH", "/flags", `{"greeting": "Welcome"}`)
		c.Advance(10 * time.Millisecond)
		for _, s := range []*service{a, b} {
			if page := send(t, s, "GET", "/?user=anna", ""); !strings.HasPrefix(page, "Welcome anna") || !strings.Contains(page, "checkout") {
				t.Errorf("instance %s shows %q", s.id, page)
			}
		}
	})
}

func TestServiceRunsUnchangedOnMirrors(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		first := start(t, c, c.AddMirror())
		c.Advance(time.Second)
		wantGreeting := func(s *service, greeting string) {
			t.Helper()
			c.Advance(time.Second)
			if page := send(t, s, "GET", "/?user=anna", ""); !strings.HasPrefix(page, greeting+" anna") {
				t.Errorf("instance %s shows %q, want the greeting %s", s.id, page, greeting)
			}
		}
		c.Kill(first.node.Status().Upstream)
		send(t, first, "PATCH", "/flags", `{"greeting": "Welcome"}`)
		wantGreeting(start(t, c, c.Leader()), "Welcome")

		second := start(t, c, c.AddMirror())
		wantGreeting(second, "Welcome")
		c.Partition(first.id)
		send(t, second, "PATCH", "/flags", `{"greeting": "Hi"}`)
		wantGreeting(first, "Welcome") // a mirror that is cut off serves its last flags
		c.Heal()
		c.Converged()
		wantGreeting(first, "Hi")
	})
}

func TestWrongFlagsAreRejected(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s := start(t, c, "a")
		c.Advance(time.Second)
		for _, wrong := range []string{`{"newCheckout": 101}`, `{"greeting": ""}`, `{"greeeting": "Hi"}`, `{`, `7`} {
			if answer := send(t, s, "PATCH", "/flags", wrong); strings.Contains(answer, "revision") {
				t.Errorf("%s: %s", wrong, answer)
			}
		}
		if f := *s.live.Load(); f != defaults {
			t.Errorf("the flags are %+v", f)
		}
	})
}

// TestServiceKeepsItsFlagsWhenOthersWriteNonsense past this program.
func TestServiceKeepsItsFlagsWhenOthersWriteNonsense(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s := start(t, c, "a")
		c.Advance(time.Second)
		for _, nonsense := range []any{"off", map[string]any{"greeting": 7}, map[string]any{}} {
			if _, err := c.Node("a").Replace(t.Context(), s.shared.Path(), nonsense); err != nil {
				t.Fatal(err)
			}
			c.Advance(time.Second)
			if f := *s.live.Load(); f != defaults {
				t.Errorf("after %v the flags are %+v", nonsense, f)
			}
		}
	})
}

func TestFlagsAreFollowedAfterAnOutage(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		running := start(t, c, "a")
		c.Advance(time.Second)
		c.Partition("a")
		starting := start(t, c, "b")
		c.Advance(20 * time.Second)
		c.Heal()
		c.Converged()
		send(t, starting, "PATCH", "/flags", `{"greeting": "Welcome"}`)
		c.Advance(5 * time.Second)
		for _, s := range []*service{running, starting} {
			if f := s.live.Load(); f.Greeting != "Welcome" {
				t.Errorf("instance %s has the flags %+v", s.id, f)
			}
		}
	})
}
