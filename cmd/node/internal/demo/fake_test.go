package demo

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// fakeCluster is a fake in-process cluster whose nodes share one tree, and which can violate guarantees
// on request. It implements as much of the HTTP API as the demo needs.
type fakeCluster struct {
	faults faults
	mu     struct {
		sync.Mutex
		tree *tree.Tree
		// changed is closed at the next change.
		changed chan struct{}
	}
}

// faults selects the guarantees to violate.
type faults struct {
	// staleUpdates makes an update create a missing item.
	staleUpdates bool
	// quietly makes a rejected update change the tree.
	quietly bool
	// differs gives node c a different digest.
	differs bool
	// renames sends wrong keys to watchers, and mutes sends them only the first result.
	renames, mutes bool
	// forgets is a job that node b lacks, and invents is one that it has although it was never
	// written.
	forgets, invents string

	// The remaining faults violate no guarantee.

	// delay precedes the handling of each request.
	delay time.Duration
	// electing makes the nodes report no leader until this time.
	electing time.Time
	// updateProblem is the code of the error with which every update fails.
	updateProblem string
}

func newFakeCluster(f faults) *fakeCluster {
	m := &fakeCluster{faults: f}
	m.mu.tree, m.mu.changed = tree.New(), make(chan struct{})
	return m
}

// demo returns a demo that runs on the fake cluster, and its output.
func (m *fakeCluster) demo() (*demoCluster, *bytes.Buffer) {
	var output bytes.Buffer
	s := &demoCluster{out: &output}
	for _, id := range []string{"a", "b", "c"} {
		transport := fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) { m.serve(id, w, r) })
		nodes, _ := client.New(client.Config{Addresses: []string{id}, Timeout: stallTimeout, Transport: transport})
		s.nodes = append(s.nodes, &demoNode{id: id, base: "http://" + id, client: nodes})
	}
	return s, &output
}

// serve handles a request to the node with the given ID.
func (m *fakeCluster) serve(id string, w http.ResponseWriter, r *http.Request) {
	time.Sleep(m.faults.delay)
	m.mu.Lock()
	now := m.mu.tree
	m.mu.Unlock()
	switch {
	case r.Method == http.MethodPatch && m.faults.updateProblem != "":
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, `{"status":503,"code":%q}`, m.faults.updateProblem)
	case r.URL.Path == "/v1/status" && time.Now().Before(m.faults.electing):
		fmt.Fprintf(w, `{"id":%q}`, id)
	case r.URL.Path == "/v1/status":
		digest := now.Digest().String()
		if m.faults.differs && id == "c" {
			digest = strings.Repeat("f", len(digest))
		}
		fmt.Fprintf(w, `{"id":%q,"leader":"a","revision":%d,"digest":%q}`, id, now.Revision(), digest)
	case r.URL.Path == "/v1/query":
		m.query(id, now, w, r)
	case r.URL.Path == "/v1/watch":
		m.watch(w, r)
	case r.Method == http.MethodGet:
		item, _ := now.Get(pathOf(r.URL))
		fmt.Fprintf(w, `{"revision":%d,"value":%s}`, now.Revision(), item.Value())
	default:
		m.write(w, r)
	}
}

// pathOf returns the tree path in a request URL.
func pathOf(u *url.URL) tree.Path {
	return strings.Split(strings.TrimPrefix(u.Path, "/v1/state/"), "/")
}

// query handles a query. On node b it can drop or add a job.
func (m *fakeCluster) query(id string, now *tree.Tree, w http.ResponseWriter, r *http.Request) {
	var body struct {
		Query json.RawMessage `json:"query"`
	}
	json.NewDecoder(r.Body).Decode(&body)
	query, _ := tree.ParseQuery(body.Query)
	edit := now.Edit()
	if id == "b" && m.faults.forgets != "" {
		edit.Delete(tree.Path{"jobs", m.faults.forgets})
	}
	if id == "b" && m.faults.invents != "" {
		edit.Set(tree.Path{"jobs", m.faults.invents}, tree.StringValue(m.faults.invents))
	}
	edit.Commit()
	value, _ := query.Eval(edit.Tree())
	fmt.Fprintf(w, `{"revision":%d,"result":%s}`, now.Revision(), value)
}

// write applies or rejects a write.
func (m *fakeCluster) write(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	value, _ := tree.ParseJSON(body)
	m.mu.Lock()
	defer m.mu.Unlock()
	edit, path := m.mu.tree.Edit(), pathOf(r.URL)
	var err error
	switch r.Method {
	case http.MethodPost:
		err = edit.Insert(path, value)
	case http.MethodDelete:
		err = edit.Remove(path)
	case http.MethodPatch:
		if err = edit.Update(path, value); err != nil && m.faults.staleUpdates {
			err = edit.Set(path, value)
		}
		if err != nil && m.faults.quietly {
			edit.Set(tree.Path{"traces"}, tree.IntValue(1))
		}
	}
	revision, changed := edit.Commit()
	if changed {
		m.mu.tree = edit.Tree()
		close(m.mu.changed)
		m.mu.changed = make(chan struct{})
	}
	if errors.Is(err, tree.ErrNotFound) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"code":"not_found","detail":%q}`, err)
		return
	}
	fmt.Fprintf(w, `{"revision":%d}`, revision)
}

// watch streams the results of a query.
func (m *fakeCluster) watch(w http.ResponseWriter, r *http.Request) {
	query, _ := tree.ParseQuery([]byte(r.URL.Query().Get("query")))
	for {
		m.mu.Lock()
		now, changed := m.mu.tree, m.mu.changed
		m.mu.Unlock()
		value, _ := query.Eval(now)
		text := value.String()
		if m.faults.renames {
			text = strings.ReplaceAll(text, `["`, `["0`)
		}
		fmt.Fprintf(w, "data: {\"revision\":%d,\"result\":%s}\n\n", now.Revision(), text)
		if m.faults.mutes {
			changed = nil
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

// failedChecks returns the failed checks in the demo's output.
func failedChecks(t *testing.T, output string) []string {
	t.Helper()
	var claims []string
	for line := range strings.Lines(output) {
		if claim, ok := strings.CutPrefix(strings.TrimSpace(line), "[FAIL] "); ok {
			claims = append(claims, claim)
		}
	}
	return claims
}
