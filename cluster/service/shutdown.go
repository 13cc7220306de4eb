package service

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/cluster"
)

// shutdown stops the service in the order that Run describes, and returns the failures of its workers and its servers.
func (s *Service) shutdown(cfg cluster.Config) error {
	s.turnUnready()
	// With ServeWithoutQuorum, the routes are of use even after the node has failed.
	if delay := s.options.DrainDelay; delay > 0 && s.servesRoutes() && (s.options.ServeWithoutQuorum || !isClosed(s.Node.Done())) {
		cfg.Logger.Info("shutting down after the drain delay", "drain_delay", delay)
		time.Sleep(delay)
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.options.ShutdownTimeout)
	defer cancel()
	tenth := s.options.ShutdownTimeout / 10
	forRequests, cancel := context.WithTimeout(ctx, 4*tenth)
	defer cancel()
	forWorkers, cancel := context.WithTimeout(ctx, 9*tenth)
	defer cancel()

	servers := s.drainServers()
	defer closeServers(ctx, servers)
	awaitLastRequests(forRequests, servers)
	if left := s.requests.drain(forRequests); left > 0 {
		cfg.Logger.Warn("canceling the requests that have not finished in time for the shutdown", "requests", left)
	}
	if left := s.endRequests(forRequests, servers); left > 0 {
		cfg.Logger.Warn("handlers have not returned after their requests were canceled; the node closes without them", "handlers", left)
	}
	err := s.stopWorkers(forWorkers)
	if s.Node != nil {
		err = errors.Join(err, s.Node.Shutdown(ctx))
	}
	return err
}

// lastRequests is how long a server may take to stop accepting requests.
const lastRequests = 50 * time.Millisecond

// awaitLastRequests waits until the servers have no connections left, or for lastRequests. They stop asynchronously,
// and a request that began after the drain would run with a canceled context, and lose its response.
func awaitLastRequests(ctx context.Context, servers []*runningServer) {
	ctx, cancel := context.WithTimeout(ctx, lastRequests)
	defer cancel()
	for _, server := range servers {
		await(ctx, server.served)
	}
}

// endRequests cancels the HTTP requests, and those of each server that has not drained when ctx is done. It
// waits for their handlers, and returns the number of handlers and servers that it had to leave behind.
func (s *Service) endRequests(ctx context.Context, servers []*runningServer) (left int) {
	s.requests.end()
	for _, server := range servers {
		if !await(ctx, server.drained) {
			go server.stop() // closeServers waits for it
		}
	}
	s.cancelWorkers() // a handler may be waiting for their context, or for a channel that a worker closes
	// The limit is short, because a handler may also be waiting for the node to close.
	forHandlers, cancel := context.WithTimeout(context.Background(), s.options.ShutdownTimeout/10*3)
	defer cancel()
	for _, server := range servers {
		if !await(forHandlers, server.drained) {
			left++
		}
	}
	return left + s.requests.awaitEnded(forHandlers)
}
