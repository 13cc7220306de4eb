// Package local runs the instances of an example on this machine: all three in one
// process, or only those named on the command line.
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
	"sync"
	"syscall"
	"time"

	"example.com/gstate/cluster"
)

// Service is the application that an instance runs on its node.
type Service struct {
	Handler http.Handler
	// Work runs in the background until ctx is canceled. It may be nil.
	Work func(ctx context.Context)
}

// peers are the cluster's initial members. Every instance uses the same list.
var peers = []cluster.Peer{
	{ID: "a", Address: "127.0.0.1:7001"},
	{ID: "b", Address: "127.0.0.1:7002"},
	{ID: "c", Address: "127.0.0.1:7003"},
}

// addresses are the HTTP addresses of the instances.
var addresses = map[string]string{"a": "127.0.0.1:8001", "b": "127.0.0.1:8002", "c": "127.0.0.1:8003"}

// Main is the main function of the named example. It creates a service for each
// instance and runs them until the process is interrupted. Their data persists
// across restarts.
func Main(name string, service func(id string, node *cluster.Node) Service) {
	log.SetFlags(log.Ltime)
	ids := os.Args[1:]
	if len(ids) == 0 {
		ids = []string{"a", "b", "c"}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var instances sync.WaitGroup
	for _, id := range ids {
		instances.Go(func() {
			if err := run(ctx, name, id, service); err != nil {
				log.Fatalf("%s: %v", id, err)
			}
		})
	}
	instances.Wait()
}

// run runs one instance. In production, each would be a separate process.
func run(ctx context.Context, name, id string, service func(id string, node *cluster.Node) Service) error {
	node, err := cluster.Open(ctx, cluster.Config{
		ID:    id,
		Peers: peers,
		Dir:   filepath.Join(os.TempDir(), "gstate-"+name, id),
	})
	if err != nil {
		return err
	}
	defer node.Close() // transfers leadership

	s := service(id, node)
	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	if s.Work != nil {
		work.Go(func() { s.Work(ctx) })
	}
	return serve(ctx, id, &http.Server{Addr: addresses[id], Handler: s.Handler, ReadHeaderTimeout: 10 * time.Second})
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
