// Package service runs a gstate node inside a production service. It reads the node's configuration from the
// environment, serves the health probes from the first moment, and stops everything in an order that fails no
// request. The gstate run command is built on it.
//
//	cfg, err := service.ConfigFromEnv()
//	if err != nil {
//		return err
//	}
//	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//	defer stop()
//	return service.Run(ctx, cfg, service.Options{}, func(s *service.Service) error {
//		s.Mux.HandleFunc("GET /revision", func(w http.ResponseWriter, _ *http.Request) {
//			fmt.Fprintln(w, s.Node.Tree().Revision())
//		})
//		return nil
//	})
//
// See docs/service.md for a whole service, from dev mode to Kubernetes, and docs/existing-service.md for a
// service that has its own router, probes or gRPC server.
package service
