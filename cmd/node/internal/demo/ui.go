package demo

import (
	"context"
	"encoding/json"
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
	"example.com/gstate/cmd/node/internal/server"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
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

// faultInjector injects the faults that the user requests in the demo's web UI.
type faultInjector struct {
	mu struct {
		sync.Mutex
		members map[string]*nodeFaults
		// stopTraffic stops the background writes. It is nil while they are off.
		stopTraffic context.CancelFunc
	}
	traffic sync.WaitGroup
}

// nodeFaults is the fault state of one node. Its JSON keys name the faults that this system supports.
type nodeFaults struct {
	node   *demoNode
	Killed bool  `json:"kill"`
	Cut    bool  `json:"cut"`
	Paused *bool `json:"pause,omitempty"`
}

func newFaultInjector(nodes []*demoNode) *faultInjector {
	f := &faultInjector{}
	f.mu.members = make(map[string]*nodeFaults)
	for _, i := range nodes {
		f.mu.members[i.id] = &nodeFaults{node: i}
		if canPause {
			f.mu.members[i.id].Paused = new(bool)
		}
	}
	return f
}

func (f *faultInjector) serveState(w http.ResponseWriter, _ *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"members": f.mu.members, "traffic": f.mu.stopTraffic != nil})
}

const maxFaultRequestBytes = 1 << 10

func (f *faultInjector) serveChange(w http.ResponseWriter, r *http.Request) {
	var command struct {
		Member, Fault string
		On            bool
	}
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxFaultRequestBytes)).Decode(&command)
	if err == nil {
		err = f.setFault(command.Member, command.Fault, command.On)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	f.serveState(w, r)
}

// setFault turns a fault on or off. It is idempotent.
func (f *faultInjector) setFault(member, fault string, on bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.mu.members[member]
	switch {
	case fault == "traffic":
		f.setTraffic(on)
	case p == nil:
		return errors.New("no such node: " + member)
	case fault == "kill" && on != p.Killed:
		return p.kill(on)
	case fault == "pause" && p.Paused != nil && !p.Killed && on != *p.Paused:
		*p.Paused = on
		return p.node.process.pause(on)
	case fault == "cut" && !p.Killed && on != p.Cut:
		p.Cut = on
		return p.node.process.cut(on)
	}
	return nil
}

// kill kills or restarts the node, and clears its other faults.
func (p *nodeFaults) kill(on bool) error {
	if on {
		p.node.process.kill()
	} else if err := p.node.start(); err != nil {
		return err
	}
	p.Killed, p.Cut = on, false
	if p.Paused != nil {
		*p.Paused = false
	}
	return nil
}

// setTraffic starts or stops one background writer per node. f.mu must be held.
func (f *faultInjector) setTraffic(on bool) {
	if f.mu.stopTraffic != nil {
		f.mu.stopTraffic()
		f.mu.stopTraffic = nil
	}
	if !on {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.mu.stopTraffic = cancel
	for _, p := range f.mu.members {
		f.traffic.Go(func() { p.node.writeCounter(ctx) })
	}
}

// writeCounter writes an increasing counter to the node's own item until ctx is done.
func (i *demoNode) writeCounter(ctx context.Context) {
	wait := writePause
	for n := 1; ctxutil.Sleep(ctx, wait); n++ {
		wait = writePause
		if _, err := i.client.Set(ctx, tree.Path{"traffic", i.id}, n); err != nil {
			wait = errorBackoff
		}
	}
}

// stop stops the background writes and resumes paused nodes, so that they can shut down. It also
// clears the node map, so that a late request cannot restart a node during shutdown.
func (f *faultInjector) stop() {
	defer f.traffic.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.setTraffic(false)
	for _, p := range f.mu.members {
		if p.Paused != nil && *p.Paused {
			_ = p.node.process.pause(false) // fails only if the process has exited
		}
	}
	f.mu.members = nil
}

// cut partitions the child from its peers, or reconnects it.
func (p *process) cut(on bool) error {
	command := server.ReconnectCommand
	if on {
		command = server.PartitionCommand
	}
	_, err := io.WriteString(p.input, command+"\n")
	return err
}
