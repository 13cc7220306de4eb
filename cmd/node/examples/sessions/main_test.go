package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
)

const idle = time.Minute

// browser keeps the cookie of one user.
type browser struct {
	t      *testing.T
	cookie *http.Cookie
}

// send sends a request to an instance and returns the status and the text.
func (b *browser) send(c *clustertest.Cluster, id, method, target string) (int, string) {
	b.t.Helper()
	request := httptest.NewRequestWithContext(b.t.Context(), method, target, nil)
	if b.cookie != nil {
		request.AddCookie(b.cookie)
	}
	answer := httptest.NewRecorder()
	newApplication(id, c.Node(id), idle).ServeHTTP(answer, request)
	for _, cookie := range answer.Result().Cookies() {
		b.cookie = cookie
	}
	return answer.Code, answer.Body.String()
}

// wantPage checks whether an instance knows the user.
func (b *browser) wantPage(c *clustertest.Cluster, id string, status int) {
	b.t.Helper()
	if got, text := b.send(c, id, "GET", "/"); got != status {
		b.t.Errorf("instance %s answers %d %s, want %d", id, got, strings.TrimSpace(text), status)
	}
}

func TestSessionIsKnownOnAllInstancesAndOutlivesItsOwn(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		anna := &browser{t: t}
		anna.wantPage(c, "a", http.StatusUnauthorized)
		anna.send(c, "a", "POST", "/login?user=anna")
		for _, id := range c.IDs() {
			anna.wantPage(c, id, http.StatusOK)
		}
		c.Kill("a")
		anna.wantPage(c, "b", http.StatusOK)
		anna.wantPage(c, "c", http.StatusOK)
	})
}

func TestSessionEndsWhenItIsNotUsed(t *testing.T) {
	if testing.Short() {
		t.Skip("takes too long for -short")
	}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		anna := &browser{t: t}
		anna.send(c, "a", "POST", "/login?user=anna")
		for range 4 {
			c.Advance(idle * 3 / 4)
			anna.wantPage(c, "b", http.StatusOK)
		}
		c.Advance(idle + 5*time.Second)
		anna.wantPage(c, "b", http.StatusUnauthorized)
	})
}

func TestLaggingInstanceSeesLoginAndLogout(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, late := c.Leader(), c.Followers()[0]
		anna := &browser{t: t}
		c.Lag(late, 300*time.Millisecond)
		anna.send(c, leader, "POST", "/login?user=anna")
		anna.wantPage(c, late, http.StatusOK)
		there := *anna // another tab, with the cookie still
		anna.send(c, leader, "POST", "/logout")
		there.wantPage(c, late, http.StatusUnauthorized)
		there.wantPage(c, leader, http.StatusUnauthorized)
	})
}

func TestWithoutAMajorityUsersAreStillKnown(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		anna, bert := &browser{t: t}, &browser{t: t}
		anna.send(c, "a", "POST", "/login?user=anna")
		anna.wantPage(c, "c", http.StatusOK)
		c.Kill("a")
		c.Kill("b")
		anna.wantPage(c, "c", http.StatusOK)
		if status, _ := bert.send(c, "c", "POST", "/login?user=bert"); status != http.StatusServiceUnavailable {
			t.Errorf("a login without a majority: %d", status)
		}
	})
}

func TestSessionExpiresDuringAnOutage(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		anna := &browser{t: t}
		anna.send(c, "a", "POST", "/login?user=anna")
		c.Kill("b")
		c.Advance(idle)
		anna.wantPage(c, "a", http.StatusServiceUnavailable)
		c.Restart("b")
		c.Converged()
		anna.wantPage(c, "a", http.StatusUnauthorized)
	})
}
