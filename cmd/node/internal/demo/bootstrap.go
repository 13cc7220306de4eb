package demo

import (
	"context"
	"time"
)

// bootstrapLimit is the time within which the demo's cluster must bootstrap and accept writes.
const bootstrapLimit = 5 * time.Second

// bootstrap starts the nodes and waits until all are ready.
func (s *demoCluster) bootstrap(ctx context.Context) (err error) {
	s.title("Three nodes bootstrap a cluster")
	if s.nodes, err = newDemoNodes(s.dir); err != nil {
		return err
	}
	begin := time.Now()
	for _, i := range s.nodes {
		if err := i.start(); err != nil {
			return err
		}
		s.printf("node %s: %s", i.id, i.base)
	}
	for _, i := range s.nodes {
		if err := i.waitReady(ctx); err != nil {
			return err
		}
	}
	took := time.Since(begin)
	status, err := s.nodes[0].client.Status(ctx)
	if err != nil {
		return err
	}
	s.printf("They elected %s as the leader, which orders writes. Any node accepts reads and writes.", status.Leader)
	s.check(took < bootstrapLimit, "the cluster was ready after %v", took.Round(time.Millisecond))
	return nil
}
