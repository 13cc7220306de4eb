package frameworks

import (
	"context"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"example.com/gstate/cluster/service"
)

// serveGRPC runs server with the readiness and the order of shutdown of s.
func serveGRPC(s *service.Service, listener net.Listener, server *grpc.Server) {
	checks := health.NewServer()
	grpc_health_v1.RegisterHealthServer(server, checks)
	s.OnReady(func(ready bool) {
		status := grpc_health_v1.HealthCheckResponse_NOT_SERVING
		if ready {
			status = grpc_health_v1.HealthCheckResponse_SERVING
		}
		checks.SetServingStatus("", status)
	})
	s.Serve(listener, server)
}

func Example() {
	cfg, err := service.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		return service.Run(ctx, cfg, service.Options{NoHTTP: true}, func(s *service.Service) error {
			listener, err := net.Listen("tcp", "127.0.0.1:9000")
			if err == nil {
				serveGRPC(s, listener, grpc.NewServer())
			}
			return err
		})
	})
	if err := group.Wait(); err != nil {
		log.Fatal(err)
	}
}
