package service

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/opening"
	"example.com/gstate/cluster/web"
)

// Service is a running node with the routes and workers that use it. It is safe for concurrent use.
type Service struct {
	// Node is the service's node. [Run] closes it.
	Node *cluster.Node
	// Mux has the service's routes. They are served once the setup function has returned.
	Mux *http.ServeMux

	options Options
	began   time.Time
	// fallback serves the requests that match nothing in Mux. It may be nil.
	fallback http.Handler
	// probes serves the probes once the node is open, unless an admin API is mounted at the root.
	probes http.Handler
	// abandoned counts the handlers that still run for a probe that no longer waits for them.
	abandoned atomic.Int32
	// known keeps probes from a router that has no route for them.
	known *knownProbes
	// mirror selects the reason that a starting service gives.
	mirror bool
	// hasSetup reports that Run has a setup function, which may add routes.
	hasSetup bool
	// opening reports whether the node is loading its state or catching up.
	opening opening.Observer
	// started reports, with ServeWithoutQuorum, that readiness no longer depends on the node or the setup.
	started atomic.Bool
	// opened is closed when Node is set and Options.Opened has returned, and ready when the setup function has.
	opened, ready chan struct{}
	// accepting is canceled when the shutdown begins, and draining is set after the drain delay.
	accepting   context.Context
	turnUnready context.CancelFunc
	draining    atomic.Bool
	// mounts is replaced, never modified.
	mounts   atomic.Pointer[[]mount]
	requests *requests

	// fail makes Run stop the service.
	fail context.CancelCauseFunc
	// working is the context of the workers.
	working     context.Context
	stopWorking context.CancelFunc
	workers     sync.WaitGroup
	// mu orders the start of a worker before or after stopWorking, and guards failures and servers.
	mu       sync.Mutex
	failures []error
	servers  []*runningServer
}

func newService(ctx context.Context, options Options, fail context.CancelCauseFunc) *Service {
	s := &Service{Mux: http.NewServeMux(), opened: make(chan struct{}), ready: make(chan struct{}), known: newKnownProbes(), fail: fail}
	s.options, s.began, s.requests = options, time.Now(), &requests{running: make(map[*request]struct{})}
	s.working, s.stopWorking = context.WithCancel(context.WithoutCancel(ctx))
	s.accepting, s.turnUnready = context.WithCancel(s.working)
	s.mounts.Store(new([]mount))
	return s
}

func (s *Service) setNode(node *cluster.Node) {
	s.Node, s.probes = node, web.Handler(node, web.Config{})
}

// Start is like [Run] for a node that the caller has opened and will close, such as one of package clustertest.
// It opens no port: pass requests to [Service.ServeHTTP].
//
// Start calls setup, and returns its error. Otherwise the workers run until stop is called or one of them fails.
// stop cancels the requests in progress, waits for their handlers and the workers, and returns the workers' errors.
func Start(node *cluster.Node, setup func(*Service) error) (s *Service, stop func() error, err error) {
	s = newService(context.Background(), Options{ShutdownTimeout: DefaultShutdownTimeout}, func(error) { s.cancelWorkers() })
	s.setNode(node)
	close(s.opened)
	stop = sync.OnceValue(func() error {
		s.turnUnready()
		expired, servers := s.accepting, s.drainServers() // nothing is drained
		defer closeServers(expired, servers)
		s.endRequests(expired, servers)
		return s.stopWorkers(context.Background())
	})
	if err := setup(s); err != nil {
		return nil, nil, errors.Join(err, stop())
	}
	close(s.ready)
	return s, stop, nil
}

// Context returns the context of the workers. It has the values of the context that was passed to [Run], and is
// canceled during the shutdown, once the requests have drained.
func (s *Service) Context() context.Context { return s.working }

// Go calls work in a new goroutine with [Service.Context]. The node stays open until work has returned, so work
// can release its locks and partitions on the way out, as the Run methods of package recipe do.
//
// If work returns nil, the service continues without it. If it returns an error, the service shuts down and
// [Run] returns that error, unless the error only reports that the context was canceled. Once that context is
// canceled, Go does nothing.
func (s *Service) Go(work func(ctx context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.working.Err() != nil {
		return
	}
	s.workers.Go(func() {
		if err := work(s.working); err != nil && (s.working.Err() == nil || !errors.Is(err, context.Canceled)) {
			s.report(err)
		}
	})
}

// report records a failure, and stops the service.
func (s *Service) report(err error) {
	s.mu.Lock()
	s.failures = append(s.failures, err)
	s.mu.Unlock()
	s.fail(err)
}

func (s *Service) cancelWorkers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopWorking()
}

// errWorkersHang is the error of a shutdown that had to leave workers behind.
var errWorkersHang = errors.New("a worker did not return after its context was canceled; its locks and jobs pass to others when their leases expire")

// stopWorkers cancels the workers, and waits until they have returned or ctx is done. It returns all failures.
func (s *Service) stopWorkers(ctx context.Context) error {
	s.cancelWorkers()
	if !await(ctx, spawn(s.workers.Wait)) {
		s.report(errWorkersHang)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.failures...)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
