package service

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/serve/httpserver"
)

const (
	// readyInterval is how often OnReady checks. It is well below DefaultDrainDelay and the period of most probes.
	readyInterval = 500 * time.Millisecond
	// readyTimeout bounds each of those checks.
	readyTimeout = 5 * time.Second
)

// unreadyError is a reason of the service itself for not being ready.
type unreadyError string

func (e unreadyError) Error() string { return string(e) }
func (unreadyError) Unwrap() error   { return cluster.ErrNotReady }

const (
	errSettingUp    unreadyError = "not ready: the service is starting; it is waiting for its node to be ready, or setting up its routes"
	errShuttingDown unreadyError = "not ready: the service is shutting down"
)

// Ready returns nil if the service should get requests, and otherwise the reason. It makes the checks of /readyz,
// except that it calls no HTTP handler. It blocks only in [Options].Ready.
func (s *Service) Ready(ctx context.Context) error {
	if !s.options.ServeWithoutQuorum || !s.started.Load() || s.accepting.Err() != nil {
		if err := s.nodeReady(); err != nil {
			return err
		}
	}
	if s.options.Ready != nil {
		if err := s.options.Ready(ctx); err != nil {
			return fmt.Errorf("%w: %w", unreadyError("not ready"), err)
		}
	}
	return nil
}

// nodeReady returns nil if the node is ready, and the service is set up and not shutting down.
func (s *Service) nodeReady() error {
	switch {
	case s.accepting.Err() != nil:
		return errShuttingDown
	case !isClosed(s.opened):
		return s.openingReason()
	}
	if err := s.Node.Status().NotReady; err != nil || isClosed(s.ready) {
		return err
	}
	return errSettingUp
}

// openingReason returns why the node has not opened yet.
func (s *Service) openingReason() error {
	reason := httpserver.StartDetail(s.mirror)
	if progress := s.opening.Progress(); progress != "" {
		reason += "; " + progress
	}
	return unreadyError(reason)
}

// servesRoutes reports whether the service's own routes are served. Even with ServeWithoutQuorum they wait for an
// ordinary start, so that they rarely run before the setup.
func (s *Service) servesRoutes() bool {
	return isClosed(s.ready) || s.options.ServeWithoutQuorum && time.Since(s.began) >= httpserver.StartWait
}

// OnReady passes the result of [Service.Ready] to a health service, such as that of gRPC. It calls report with false
// before it returns, and then from one goroutine for each change. It checks twice a second, and reports the beginning
// of a shutdown at once. report must not block.
func (s *Service) OnReady(report func(ready bool)) {
	report(false)
	s.Go(func(context.Context) error {
		for last, setUp := false, s.ready; last || s.accepting.Err() == nil; {
			ctx, cancel := context.WithTimeout(s.accepting, readyTimeout)
			ready := s.Ready(ctx) == nil
			if cancel(); ready != last {
				last = ready
				report(ready)
			}
			select {
			case <-setUp:
				setUp = nil
			case <-s.accepting.Done():
			case <-time.After(readyInterval):
			}
		}
		return nil
	})
}
