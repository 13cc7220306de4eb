//go:build unix

package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
)

// must returns value, and panics if a step of a test's setup has failed.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// embed opens a node in the test's process, so that the test can run recipes on it.
func embed(t *testing.T, cfg cluster.Config) *cluster.Node {
	node := must(cluster.Open(t.Context(), cfg))
	t.Cleanup(func() { node.Close() })
	check(node.WaitReady(t.Context()))
	return node
}

// embedMirrored opens a single-node cluster and a mirror of it.
func embedMirrored(t *testing.T) (member, mirror *cluster.Node) {
	free := must(net.Listen("tcp", "127.0.0.1:0"))
	address := free.Addr().String()
	free.Close()
	member = embed(t, cluster.Config{ID: "a", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "a", Address: address}}, MirrorToken: "secret"})
	return member, embed(t, cluster.Config{ID: "web", Mirror: true, Join: []string{address}, MirrorToken: "secret"})
}

// serve serves the UI of node below a prefix, and returns its URL.
func serve(t *testing.T, node *cluster.Node, api web.Config, ui page.Config) string {
	return serveHandler(t, page.Handler(web.Handler(node, api), ui))
}

// serveHandler is like serve for a handler of the UI.
func serveHandler(t *testing.T, ui http.Handler) string {
	server := httptest.NewUnstartedServer(http.StripPrefix("/admin", ui))
	server.Config.BaseContext = func(net.Listener) context.Context { return t.Context() } // ends the watches
	server.Start()
	t.Cleanup(server.Close)
	return server.URL + "/admin/"
}

func serveWritable(t *testing.T, node *cluster.Node) string {
	return serve(t, node, web.Config{Authorize: policy.Local}, page.Config{Edit: true})
}

// background runs work until the test ends.
func background(t *testing.T, work func(context.Context)) {
	done := make(chan struct{})
	go func() { defer close(done); work(t.Context()) }()
	t.Cleanup(func() { <-done })
}

// having returns an expression for the first visible element that matches selector and contains all phrases.
func having(selector string, phrases ...string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].find((e) => e.checkVisibility() && %s.every((phrase) => e.textContent.includes(phrase)))`,
		selector, must(json.Marshal(append([]string{}, phrases...))))
}

// see waits for such an element.
func (v *view) see(selector string, phrases ...string) {
	v.Helper()
	v.await("!!" + having(selector, phrases...))
}

// push focuses and clicks the first button inside selector whose text contains label, once there is one.
func (v *view) push(selector, label string) {
	v.Helper()
	v.await(`((button) => { button?.focus(); button?.click(); return !!button; })(` + having(selector+` button:not([aria-disabled="true"])`, label) + `)`)
}

// awaitCount waits until selector matches n elements.
func (v *view) awaitCount(selector string, n int) {
	v.Helper()
	v.await(fmt.Sprintf(`document.querySelectorAll(%q).length === %d`, selector, n))
}
