package service

import (
	"context"
	"strings"
	"time"

	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/httpserver"
)

const (
	// outageWait is how long a starting service with ServeWithoutQuorum waits for a leader. It covers an election.
	outageWait = 3 * time.Second
	// outageInterval is how often that service looks for one.
	outageInterval = 100 * time.Millisecond
)

// canCatchUp reports whether the node is loading its state, or has a leader whose entries it can store.
func (s *Service) canCatchUp() bool {
	if !isClosed(s.opened) {
		return s.opening.Loading()
	}
	status := s.Node.Status()
	return status.Leader != "" && (status.Ready || !strings.Contains(status.NotReady.Error(), errtext.DiskFull))
}

// awaitOutage returns true once the node has been unable to catch up for outageWait. It returns false if ctx is done
// or the setup finishes before that.
func (s *Service) awaitOutage(ctx context.Context) bool {
	for since := time.Now(); time.Since(since) < outageWait; {
		select {
		case <-time.After(outageInterval):
		case <-s.ready:
			return false
		case <-ctx.Done():
			return false
		}
		if s.canCatchUp() {
			since = time.Now()
		}
	}
	return true
}

// awaitNode waits until the setup may run: the node is ready or, with ServeWithoutQuorum, cannot catch up.
func (s *Service) awaitNode(ctx context.Context) error {
	if !s.options.ServeWithoutQuorum {
		return s.Node.WaitReady(ctx)
	}
	waiting, stop := context.WithCancel(ctx)
	var outage bool
	watched := spawn(func() {
		defer stop()
		outage = s.awaitOutage(waiting)
	})
	err := s.Node.WaitReady(waiting)
	stop()
	if <-watched; outage {
		return nil
	}
	return err
}

// turnReadyInOutage makes the service ready if an outage keeps its setup from starting or finishing. That is final,
// because all instances would otherwise turn unready together when the quorum returns.
func (s *Service) turnReadyInOutage(ctx context.Context) error {
	if !s.awaitOutage(ctx) {
		return nil
	}
	if isClosed(s.opened) { // the setup has only just started
		forSetup, cancel := context.WithTimeout(ctx, httpserver.StartWait)
		defer cancel()
		await(forSetup, s.ready)
	}
	s.readyEarly.Store(true)
	return nil
}
