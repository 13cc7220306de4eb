package demo

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// TestDemoUIInjectsFaults injects each fault into one of three real processes. The
// other two must stay available, and the node must recover.
func TestDemoUIInjectsFaults(t *testing.T) {
	tier.Slow(t)
	t.Setenv("NODE_TEST_AS_PROGRAM", "1")
	s := &demoCluster{out: io.Discard, dir: t.TempDir(), program: "node"}
	t.Cleanup(s.stop)
	if err := s.bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	ui, err := s.openUI()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(ui.close)
	a, c := s.nodes[0], s.nodes[2]
	order(t, ui.url, "", "traffic", true)
	for _, fault := range []string{"cut", "pause", "kill"} {
		if fault == "pause" && !canPause {
			continue
		}
		order(t, ui.url, "c", fault, true)
		awaitNoQuorum(t, c)
		if _, err := a.awaitRevision(t.Context(), 0); err != nil {
			t.Errorf("%s: the others do not go on: %v", fault, err)
		}
		order(t, ui.url, "c", fault, false)
		if err := c.waitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.awaitRevision(t.Context(), 0); err != nil {
			t.Errorf("%s: it has not come back: %v", fault, err)
		}
	}
}

// order sends a fault request to the demo's web UI server.
func order(t *testing.T, url, member, fault string, on bool) {
	t.Helper()
	state := map[bool]string{true: "true", false: "false"}[on]
	body := `{"member":"` + member + `","fault":"` + fault + `","on":` + state + `}`
	response, err := http.Post(url+"faults", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	reply, _ := io.ReadAll(response.Body)
	if !strings.Contains(string(reply), `"`+fault+`":`+state) {
		t.Errorf("%s: %s", body, reply)
	}
}

// awaitNoQuorum waits until a linearizable read on the node fails.
func awaitNoQuorum(t *testing.T, i *demoNode) {
	t.Helper()
	deadline := time.Now().Add(stallTimeout)
	for {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := i.awaitRevision(ctx, 0)
		cancel()
		if err != nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s still answers with what the others say", i.id)
		}
	}
}

// TestDemoUIRejectsCrossSiteRequests sends cross-site and DNS rebinding requests.
func TestDemoUIRejectsCrossSiteRequests(t *testing.T) {
	s := &demoCluster{}
	ui, err := s.openUI()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(ui.close)
	for name, test := range map[string]struct {
		method, host, site string
		status             int
	}{
		"its own page":                   {"GET", "", "none", 200},
		"a site of another name":         {"GET", "evil.example", "", 403},
		"a form of another site":         {"POST", "", "cross-site", 403},
		"an order for a member of no id": {"POST", "", "same-origin", 400},
	} {
		request, err := http.NewRequestWithContext(t.Context(), test.method, ui.url+"faults", strings.NewReader(`{"member":"x"}`))
		if err != nil {
			t.Fatal(err)
		}
		request.Host = test.host
		request.Header.Set("Sec-Fetch-Site", test.site)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != test.status {
			t.Errorf("%s: status %d, want %d", name, response.StatusCode, test.status)
		}
	}
}

// A request from the web UI may still be in flight when the user stops the demo.
func TestMemberDoesNotComeBackWhileTheDemoStops(t *testing.T) {
	dead := &demoNode{id: "a", log: t.TempDir()} // not a file: a start would fail
	injector := newFaultInjector([]*demoNode{dead})
	injector.mu.members["a"].Killed = true
	injector.stop()
	if err := injector.setFault("a", "kill", false); err == nil || !strings.Contains(err.Error(), "no such node: a") {
		t.Errorf("it was started: %v", err)
	}
}
