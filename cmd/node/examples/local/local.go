// Package local runs the instances of an example on this machine: all three in one
// process, or only those named on the command line. The names m1 to m9 start mirrors,
// which run the same service without being members. The environment variable PORT_OFFSET
// is added to every port.
package local

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/examples/internal/ports"
)

// Service is the application that an instance runs on its node.
type Service struct {
	Handler http.Handler
	// Work runs in the background until ctx is canceled. It may be nil.
	Work func(ctx context.Context)
}

// peers are the cluster's initial members. Every instance uses the same list.
var peers = []cluster.Peer{
	{ID: "a", Address: ports.Loopback(7001)},
	{ID: "b", Address: ports.Loopback(7002)},
	{ID: "c", Address: ports.Loopback(7003)},
}

// mirrorToken admits mirrors. A real service reads it from its secret store, or uses TLS.
const mirrorToken = "example"

// configure returns the configuration and the HTTP address of an instance. The configuration is
// the only difference between a member and a mirror.
func configure(name, id string) (cfg cluster.Config, address string, err error) {
	if ports.ErrOffset != nil {
		return cfg, "", fmt.Errorf("PORT_OFFSET must be a number from 0 to 32767: %w", ports.ErrOffset)
	} else if ports.Offset > 0 {
		name = fmt.Sprint(name, "-", ports.Offset) // a data directory records the members' addresses
	}
	cfg = cluster.Config{ID: id, MirrorToken: mirrorToken}
	if i := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.ID == id }); i >= 0 {
		cfg.Peers, cfg.Dir = peers, filepath.Join(os.TempDir(), "gstate-"+name, id)
		return cfg, ports.Service(i), nil
	}
	if len(id) != 2 || id < "m1" || id > "m9" {
		return cfg, "", errors.New("unknown instance: want a, b or c for a member, or m1 to m9 for a mirror")
	}
	cfg.Mirror = true
	for _, peer := range peers {
		cfg.Join = append(cfg.Join, peer.Address)
	}
	return cfg, ports.Loopback(8010 + int(id[1]-'0')), nil
}

// Main is the main function of the named example. It creates a service for each
// instance and runs them until the process is interrupted. The members' data persists
// across restarts.
func Main(name string, service func(id string, node *cluster.Node) Service) {
	log.SetFlags(log.Ltime)
	ids := os.Args[1:]
	if len(ids) == 0 {
		ids = []string{"a", "b", "c"}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var instances, services sync.WaitGroup
	services.Add(len(ids))
	for _, id := range ids {
		instances.Go(func() {
			node, err := run(ctx, name, id, service)
			if err != nil {
				log.Fatalf("%s: %v", id, err)
			}
			// A service needs a quorum to return its locks and jobs, so no node closes before all have stopped.
			services.Done()
			services.Wait()
			node.Close() // transfers leadership
		})
	}
	if len(os.Args) == 1 {
		// The whole cluster stops, so the last leader would wait in vain for a successor. Every
		// acknowledged write is already on disk.
		services.Wait()
		time.AfterFunc(100*time.Millisecond, func() { os.Exit(0) })
	}
	instances.Wait()
}

// run runs one instance until ctx is canceled, and returns its open node. In production, each instance
// would be a separate process.
func run(ctx context.Context, name, id string, service func(id string, node *cluster.Node) Service) (*cluster.Node, error) {
	cfg, address, err := configure(name, id)
	if err != nil {
		return nil, err
	}
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}

	s := service(id, node)
	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	if s.Work != nil {
		work.Go(func() { s.Work(ctx) })
	}
	return node, serve(ctx, id, &http.Server{Addr: address, Handler: s.Handler, ReadHeaderTimeout: 10 * time.Second})
}

// serve handles requests until ctx is canceled, then waits for those in flight.
func serve(ctx context.Context, id string, server *http.Server) error {
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	log.Printf("instance %s: http://%s", id, server.Addr)
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err := server.Shutdown(ending); err != nil {
		return fmt.Errorf("waiting for requests in flight: %w", errors.Join(err, server.Close()))
	}
	return nil
}
