package main

import (
	"context"
	"time"
)

// formLimit is the time within which the demo's cluster must bootstrap and accept writes.
const formLimit = 5 * time.Second

// form starts the nodes and waits until all are ready.
func (s *stage) form(ctx context.Context) (err error) {
	s.title("Three nodes bootstrap a cluster")
	if s.instances, err = cast(s.dir); err != nil {
		return err
	}
	begin := time.Now()
	for _, i := range s.instances {
		if err := i.start(); err != nil {
			return err
		}
		s.say("node %s: %s", i.id, i.base)
	}
	for _, i := range s.instances {
		if err := i.waitReady(ctx); err != nil {
			return err
		}
	}
	took := time.Since(begin)
	status, err := s.instances[0].status(ctx)
	if err != nil {
		return err
	}
	s.say("They elected %s as the leader, which orders writes. Any node accepts reads and writes.", status.Leader)
	s.check(took < formLimit, "the cluster was ready after %v", took.Round(time.Millisecond))
	return nil
}
