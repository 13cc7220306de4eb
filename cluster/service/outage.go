package service

import (
	"context"
	"time"

	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/serve/httpserver"
)

const (
	// outageWait is how long a starting service with ServeWithoutQuorum waits for a leader. It covers an election.
	outageWait = 3 * time.Second
	// outageInterval is how often that service looks for one.
	outageInterval = 100 * time.Millisecond
)

// canCatchUp reports whether the open node has a leader whose entries it can store, and no obstacle to its
// first restore. That obstacle may be a member that starts only once this service is ready.
func (s *Service) canCatchUp() bool {
	status := s.Node.Status()
	return status.Leader != "" && !errtext.In(status.NotReady, errtext.DiskFull) && !errtext.In(status.NotReady, errtext.RestorePending+":")
}

// turnReadyWithNode ends the start once the node is ready, and the setup has finished or has had httpserver.StartWait since.
func (s *Service) turnReadyWithNode(ctx context.Context) error {
	if s.Node.WaitReady(ctx) != nil {
		return nil // Run reports a node that has failed
	}
	ctx, cancel := context.WithTimeout(ctx, httpserver.StartWait)
	defer cancel()
	await(ctx, s.ready)
	s.started.Store(true)
	return nil
}

// turnReadyInOutage ends the start once the node has been unable to load its state for outageWait. That is final,
// because all instances would otherwise turn unready together when the quorum returns.
func (s *Service) turnReadyInOutage(ctx context.Context) error {
	for since := time.Now(); !s.started.Load(); {
		select {
		case <-time.After(outageInterval):
		case <-ctx.Done():
			return nil
		}
		if s.opening.Loading() {
			since = time.Now()
		} else if time.Since(since) >= outageWait {
			s.started.Store(true)
		}
	}
	return nil
}
