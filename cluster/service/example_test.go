package service_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
)

// A service keeps its server, its router and its readiness check, and stays up while gstate has no quorum.
func ExampleRun_existingService() {
	router := http.NewServeMux() // or that of chi or Gin
	router.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "1.4.0") })
	server := &http.Server{Addr: "127.0.0.1:8080", Handler: router, ReadHeaderTimeout: 5 * time.Second}
	pingDatabase := func(context.Context) error { return nil } // such as (*sql.DB).PingContext

	var node atomic.Pointer[cluster.Node]
	router.HandleFunc("GET /revision", func(w http.ResponseWriter, _ *http.Request) {
		if n := node.Load(); n != nil {
			if local, err := n.ReadLocal(); err == nil { // fails on a member that has no state yet
				fmt.Fprintln(w, local.Revision())
				return
			}
		}
		http.Error(w, "starting", http.StatusServiceUnavailable)
	})
	cfg, err := service.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	options := service.Options{Server: server, Ready: pingDatabase, ServeWithoutQuorum: true}
	err = service.Run(ctx, cfg, options, func(s *service.Service) error {
		node.Store(s.Node) // the node may not have caught up yet
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}
