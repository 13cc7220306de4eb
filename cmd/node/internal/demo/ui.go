package demo

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
)

// demoUI serves the web UI of 'demo --keep'. It proxies to whichever node the user selects, so the
// UI works while other nodes are down. Its goroutine runs until close.
type demoUI struct {
	url      string
	injector *faultInjector
	server   *http.Server
	serving  sync.WaitGroup
}

// openUI serves the web UI on a free loopback port.
func (s *demoCluster) openUI() (*demoUI, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	t := &demoUI{url: "http://" + listener.Addr().String() + "/", injector: newFaultInjector(s.nodes)}
	handler, err := t.handler(s.nodes)
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	t.server = &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second, ErrorLog: log.New(io.Discard, "", 0)}
	t.serving.Go(func() { _ = t.server.Serve(listener) }) // returns when close is called
	return t, nil
}

// handler serves the web UI, the fault API, and a proxy to each node under its ID.
func (t *demoUI) handler(nodes []*demoNode) (http.Handler, error) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /faults", t.injector.serveState)
	mux.HandleFunc("POST /faults", t.injector.serveChange)
	config := page.Config{Edit: true, Faults: true}
	for _, i := range nodes {
		target, err := url.Parse(i.base)
		if err != nil {
			return nil, err
		}
		prefix := "/" + i.id
		config.Nodes = append(config.Nodes, page.Node{Name: i.id, URL: i.id + "/"})
		proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, ErrorLog: log.New(io.Discard, "", 0)}
		mux.Handle(prefix+"/", http.StripPrefix(prefix, fullDuplex(proxy)))
	}
	return localOnly(page.Handler(mux, config)), nil
}

// fullDuplex keeps the request body open while a proxy writes the response. Otherwise the server closes
// it with the first bytes of the response, and a proxy that has yet to read its end drops the connection
// to the node, which truncates the response.
func fullDuplex(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex() // the demo's server supports it
		defer r.Body.Close()
		proxy.ServeHTTP(w, r)
	})
}

// localOnly rejects cross-origin and DNS rebinding requests, as the nodes behind the proxy would.
func localOnly(next http.Handler) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := policy.Local(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	}))
}

// close stops the server and the background writes, and resumes paused nodes so that they can shut
// down gracefully.
func (t *demoUI) close() {
	_ = t.server.Close()
	t.serving.Wait()
	t.injector.stop()
}
