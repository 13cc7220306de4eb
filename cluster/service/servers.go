package service

import (
	"context"
	"fmt"
	"net"
	"sync"
)

// Server is a further server that starts and stops with the service. A *grpc.Server is one.
type Server interface {
	// Serve serves the connections of a listener until the server is stopped.
	Serve(net.Listener) error
	// GracefulStop closes the listener, and blocks while requests in progress need the node.
	GracefulStop()
	// Stop cancels the requests in progress. It may be called during and after GracefulStop.
	Stop()
}

// Serve calls server.Serve in a new goroutine. If that fails, the service shuts down and [Run] returns the error.
//
// A shutdown calls GracefulStop after the drain delay, and Stop if the requests exceed their share of
// [Options].ShutdownTimeout. The node stays open for their handlers, as for those of HTTP requests. After the drain
// delay, Serve only closes listener.
func (s *Service) Serve(listener net.Listener, server Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Load() {
		listener.Close()
		return
	}
	running := &runningServer{Server: server, stop: sync.OnceFunc(server.Stop)}
	running.served = spawn(func() {
		if err := server.Serve(listener); err != nil && !s.draining.Load() {
			s.report(fmt.Errorf("server at %s: %w", listener.Addr(), err))
		}
	})
	s.servers = append(s.servers, running)
}

// runningServer is a Server whose Serve method has been called. Each of its methods runs in a goroutine, so that
// a handler that hangs cannot hold the shutdown beyond its timeout.
type runningServer struct {
	Server
	// stop calls Stop once.
	stop func()
	// served is closed when Serve has returned, and drained when GracefulStop has.
	served, drained <-chan struct{}
}

// drainServers begins the graceful stop of all servers, and returns them.
func (s *Service) drainServers() []*runningServer {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining.Store(true)
	for _, server := range s.servers {
		server.drained = spawn(server.GracefulStop)
	}
	return s.servers
}

// closeServers lets the servers send their last responses until ctx is done, and then stops them.
func closeServers(ctx context.Context, servers []*runningServer) {
	var closing sync.WaitGroup
	defer closing.Wait()
	for _, server := range servers {
		closing.Go(func() {
			await(ctx, server.served)
			last, cancel := context.WithTimeout(context.Background(), lastWrite)
			defer cancel()
			await(last, spawn(server.stop))
			await(last, server.served)
		})
	}
}

// spawn calls f in a new goroutine, and returns a channel that is closed when f has returned.
func spawn(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}

// await waits until done is closed or ctx is done, and reports whether done is closed.
func await(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
	case <-ctx.Done():
	}
	return isClosed(done)
}
