package web_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// startManualAgent runs the manual's Python agent against url until stop is called, and returns its output.
func startManualAgent(ctx context.Context, t *testing.T, url string) (_ *bufio.Scanner, stop func()) {
	if err := exec.Command("python3", "--version").Run(); err != nil {
		t.Skip("python3 is not installed:", err)
	}
	source, err := os.ReadFile("../../cmd/node/examples/python/agent.py")
	if err != nil {
		t.Fatal(err)
	}
	const address = "http://127.0.0.1:8001"
	script := string(source)
	if strings.Count(script, address) != 1 {
		t.Fatalf("the agent has another address:\n%s", script)
	}
	agent := exec.CommandContext(ctx, "python3", "-c", strings.Replace(script, address, url, 1))
	agent.Env, agent.Stderr = append(os.Environ(), "no_proxy=*"), os.Stderr
	output, err := agent.StdoutPipe()
	if err == nil {
		err = agent.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return bufio.NewScanner(output), func() {
		_ = agent.Process.Kill() // ctx may have ended it
		_ = agent.Wait()
	}
}

func TestPythonAgentServesOtherTenantsBesideOneAtItsQuota(t *testing.T) {
	tier.Slow(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	deploy := func(tenant, image string) {
		apply(t, node, cluster.Set(tree.Path{"tenants", tenant, "apps", "web", "image"}, image))
	}
	deploy("full", "web:1")
	deploy("other", "web:1")
	apply(t, node, cluster.SetQuota(tree.Path{"tenants", "full"}, cluster.Quota{Items: 3}))
	server := httptest.NewServer(web.Handler(node, web.Config{Authorize: policy.Everyone}))
	defer server.Close()
	lines, stop := startManualAgent(ctx, t, server.URL)
	defer stop()
	expect := func(want string) {
		t.Helper()
		if !lines.Scan() || !strings.HasPrefix(lines.Text(), want) {
			t.Fatalf("the agent prints %q, want %q", lines.Text(), want)
		}
	}
	expect("starting full.apps.web web:1")
	expect("failed full.apps.web HTTP Error 507")
	expect("starting other.apps.web web:1")
	apply(t, node, cluster.SetQuota(tree.Path{"tenants", "full"}, cluster.Quota{}))
	deploy("full", "web:2")
	expect("starting full.apps.web web:2")
	deploy("other", "web:2")
	expect("starting other.apps.web web:2")
	if item, _ := node.Tree().Get(tree.Path{"tenants", "full", "apps", "web", "running"}); item.Value().Str() != "web:2" {
		t.Errorf("without its quota, the tenant runs %v", item.Value())
	}
}

func TestPythonAgentWithoutHistoryOutlastsItsStreams(t *testing.T) {
	tier.Slow(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	handler := web.Handler(node, web.Config{Authorize: readsAndWrites, MaxStreamAge: 100 * time.Millisecond})
	var resumes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Last-Event-ID") != "" { // each change falls between two streams
			_, err := node.Set(ctx, tree.Path{"tenants", "acme", "apps", fmt.Sprint("web", resumes.Add(1)), "image"}, "web:1")
			if err != nil {
				t.Error(err)
			}
		}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	lines, stop := startManualAgent(ctx, t, server.URL)
	defer stop()
	for n := 1; n <= 3; n++ {
		want := fmt.Sprintf("starting acme.apps.web%d web:1", n)
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("the agent prints %q, want %q", lines.Text(), want)
		}
	}
}

// TestPythonAgentOfTheManual runs the manual's agent through apps without an image, a lost race and a broken stream.
func TestPythonAgentOfTheManual(t *testing.T) {
	tier.Slow(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	app := tree.Path{"tenants", "acme", "apps", "web"}
	deploy := func(image string) {
		if _, err := node.Set(ctx, app.Child("image"), image); err != nil {
			t.Error(err)
		}
	}

	handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
	var writes, resumes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch && writes.Add(1) == 1 {
			deploy("web:2") // overtakes the agent's first write
		}
		if r.Header.Get("Last-Event-ID") != "" {
			resumes.Add(1)
		}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	lines, stop := startManualAgent(ctx, t, server.URL)
	defer stop()
	expectStart := func(image string) {
		t.Helper()
		for lines.Scan() && strings.HasPrefix(lines.Text(), "reconnecting:") {
		}
		if want := "starting acme.apps.web " + image; lines.Text() != want {
			t.Fatalf("the agent prints %q, want %q", lines.Text(), want)
		}
	}
	expectRunning := func(image string) {
		t.Helper()
		for event, err := range node.Watch(ctx, tree.Subtree(app.Child("running")), cluster.Since(0), cluster.EveryChange()) {
			switch {
			case err != nil:
				t.Fatal(err)
			case event.Value.Equal(tree.StringValue("web:1")):
				t.Fatal("the write that was overtaken has applied")
			case event.Value.Equal(tree.StringValue(image)):
				return
			}
		}
	}

	if _, err := node.Set(ctx, app[:3], map[string]any{"draft": map[string]int{"replicas": 2}, "note": "no object"}); err != nil {
		t.Fatal(err)
	}
	deploy("web:1")
	expectStart("web:1")
	expectStart("web:2")
	expectRunning("web:2")
	server.CloseClientConnections()
	deploy("web:3")
	for lines.Scan() && lines.Text() != "starting acme.apps.web web:3" { // it repeats web:2 if the response was lost
	}
	expectRunning("web:3")
	if resumes.Load() == 0 {
		t.Error("the agent has not resumed")
	}
}
