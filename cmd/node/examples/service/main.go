// Command service is a whole service that embeds gstate: sessions, a setting, a job queue, a schedule, a poller for
// each feed, the admin API and metrics. This file has all of its plumbing. The same program runs alone, as a member or
// as a mirror, depending on the GSTATE_* variables. docs/service.md takes it from this command to Kubernetes:
//
//	GSTATE_DEV=true ADMIN_TOKEN=secret go run ./cmd/node/examples/service
package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"example.com/gstate/cluster/service"
)

func main() {
	// Keep running if the log's reader exits. With signal.Ignore, child processes would ignore SIGPIPE too.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, nil)))
	if err := run(); err != nil {
		slog.Error("the service failed", "error", err)
		os.Exit(1)
	}
}

func run() error {
	cfg, err := service.ConfigFromEnv()
	if err != nil {
		return err
	}
	token := os.Getenv("ADMIN_TOKEN")
	if token == "" {
		return errors.New("ADMIN_TOKEN is not set")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return service.Run(ctx, cfg, service.Options{
		// Mounted this early, the admin API also works while there is no quorum.
		Opened: func(s *service.Service) error { return s.MountAdmin("/admin", operators(token)) },
	}, setup)
}
