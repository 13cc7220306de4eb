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
// See docs/service.md for a whole service, from dev mode to Kubernetes, and for one that has its own router, probes or
// gRPC server.
//
// # Streams during a shutdown
//
// These limits are the defaults, and count from the moment at which the port closes. A shutdown waits:
//
//   - for 6.8 s for an ordinary request, a long poll of the service's own, a gRPC stream, or a response with
//     Content-Length or "Content-Disposition: attachment";
//   - for 2 s for any other flushed text/event-stream or application/x-ndjson, or until it has flushed nothing for 1 s;
//   - for a wait for a task or a lock on the admin API until the request is 1 s old, after which the client gets status 503
//     with the code "closed";
//   - for a CouchDB feed that is continuous or waits for a change until it is 1 s old, after which it ends with its last
//     sequence;
//   - not at all for a WebSocket, another hijacked connection, or an admin watch.
//
// Streams stay open while the shutdown waits for any other request. [Run] then cancels the contexts of the remaining
// requests, and signals CloseNotify. A handler can use its connection for one more second, and the node for 5.1 s.
//
// Run cannot tell the service's long polls from slow requests. To end them when the port closes, let them also wait for a
// channel that a function of the server's RegisterOnShutdown closes. Run aborts even the [] of a canceled long poll,
// because it cannot tell that from a partial result, so respond with another status, such as 204 or 503.
//
// Handlers and middleware get the server's own Request. Their ResponseWriter is a wrapper with the same exported methods as
// that of net/http, through which Run recognizes streams.
//
// # Probes in the service's own router
//
// If [Service].Mux has no route for /healthz or /readyz, Run sends that probe to the Handler of [Options].Server, with the
// probe's method and URL parameters. Run passes on a response with a status of 500 or more. It replaces any other response,
// including the headers and the body.
//
// The failure of an exact pattern in an [net/http.ServeMux], such as "GET /healthz", always counts, and Run waits for its
// response. Run cannot see the routes of another router, or of a ServeMux inside middleware.
//
// In such a router, add the probe's route before the setup function returns, and report a failure with 503. Run takes a 404
// or a redirect to mean that the route does not exist, and stops asking. For example, if the router redirects /readyz to
// /warming-up for its first minute, the check never runs afterwards. If you cannot change that, move the check to
// Options.Ready or to a route of Service.Mux.
//
// These rules limit what a catch-all route does to a probe:
//
//   - Run remembers a missing route separately for up to 64 combinations of method, host and query, and asks again once the
//     setup function has returned. A route that has responded with a 2xx status is not taken for missing.
//   - After a failure, Run also requests /gstate-no-such-route, and ignores the failure if the status is the same. A 503 for
//     /readyz counts even then.
//   - If the probe takes more than 0.25 s and the unknown path has no response after 0.7 s, Run stops waiting.
//   - A route such as /{page} in a ServeMux gets no probes.
//
// A catch-all route can still fail a probe if it treats /healthz and the unknown path differently. Examples are a proxy whose
// backend has a /healthz, and a route /{code:[a-z]+} that calls Read and has had no quorum since the start. That is why
// liveness probes should use /healthz/node. To keep the other two probes away from the router, give them routes that do
// nothing. The node's checks still apply:
//
//	pass := func(http.ResponseWriter, *http.Request) {}
//	s.Mux.HandleFunc("/healthz", pass)
//	s.Mux.HandleFunc("/readyz", pass)
//
// With Options.ServeWithoutQuorum, add them in Options.Starting, because the router can be served before the setup.
//
// # Package h2c
//
// Package golang.org/x/net/http2/h2c hijacks its connections, so Run cannot see their requests. Prefer SetUnencryptedHTTP2
// in the server's Protocols, with which a shutdown treats each request as usual. With package h2c, it treats a connection
// as a whole, and waits for at most 6.8 s:
//
//   - Once a connection with prior knowledge has had no request for 0.1 s, Run closes its sending side. It then waits until
//     the client closes the connection or has sent nothing for 3 s. If the listener's connections have no CloseWrite method,
//     Run does not wait, and a slow client can get a reset.
//   - At the time limit, Run aborts all unfinished responses of such a connection, whatever their status. That includes
//     CouchDB feeds.
//   - A connection that began with "Upgrade: h2c" is not drained, and its responses are not aborted. That can also apply to a
//     connection that has carried probes or admin requests, if Options.Middleware has the h2c handler. A canceled handler must
//     then call panic(http.ErrAbortHandler) after a partial result.
package service
