package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/tree"
)

const (
	// writersEach is the number of writers per node, enough to make writes concurrent.
	writersEach = 2

	// writePause limits the write rate, so that all items can be read back and compared quickly.
	writePause = 5 * time.Millisecond

	// errorBackoff is a writer's backoff after an error, which usually means that its node is down.
	errorBackoff = 100 * time.Millisecond
)

// crash writes through all nodes for the given duration, while it kills and restarts the leader. On
// return, all writers have stopped and writes holds every result. Canceling ctx stops the writers.
func (s *demoCluster) crash(ctx context.Context, writing time.Duration, writes *writeRecorder) error {
	s.title("The leader is killed under load")
	s.printf("%d writers on each node insert jobs for %v.", writersEach, writing)
	status, err := s.nodes[0].client.Status(ctx)
	if err != nil {
		return err
	}
	leader := slices.IndexFunc(s.nodes, func(i *demoNode) bool { return i.id == status.Leader })
	if leader < 0 {
		return errors.New("the cluster has no leader")
	}
	var writers sync.WaitGroup
	quit := make(chan struct{}) // closed to stop the writers after their current write
	for _, i := range s.nodes {
		for n := range writersEach {
			writers.Go(func() { i.writeJobs(ctx, i.id+strconv.Itoa(n), quit, writes) })
		}
	}
	err = s.killAndRestart(ctx, s.nodes[leader], writing, writes)
	close(quit)
	writers.Wait()
	return err
}

// killAndRestart kills the leader after 1/4 of the writing time, and restarts it after 5/8.
func (s *demoCluster) killAndRestart(ctx context.Context, leader *demoNode, writing time.Duration, writes *writeRecorder) error {
	if err := proc.Sleep(ctx, writing/4); err != nil {
		return err
	}
	s.printf("After %d acknowledged writes the leader, %s, is killed (SIGKILL).", writes.acknowledged(), leader.id)
	leader.process.kill()
	before := writes.acknowledged()
	if err := s.awaitFailover(ctx, leader, writing*3/8, writes); err != nil {
		return err
	}
	after := writes.acknowledged()
	s.check(after > before, "writes continued without %s: %d more were acknowledged", leader.id, after-before)
	return s.restart(ctx, leader, writing*3/8)
}

// awaitFailover reports the election of a new leader and lets the writers run. It takes the given
// duration, or longer if a loaded machine delays the election or the next acknowledged write. A
// linearizable read detects the election, because it completes only once a leader has confirmed its
// leadership.
func (s *demoCluster) awaitFailover(ctx context.Context, killed *demoNode, duration time.Duration, writes *writeRecorder) error {
	begin := time.Now()
	survivor := s.nodes[slices.IndexFunc(s.nodes, func(i *demoNode) bool { return i != killed })]
	if _, err := survivor.awaitRevision(ctx, 0); err != nil {
		return fmt.Errorf("new leader: %w", err)
	}
	status, err := survivor.client.Status(ctx)
	if err != nil {
		return err
	}
	took := time.Since(begin)
	s.printf("%v later, the other two nodes have elected %s.", took.Round(time.Millisecond), status.Leader)
	if err := writes.awaitNext(ctx, callTimeout); err != nil {
		return err
	}
	return proc.Sleep(ctx, duration-time.Since(begin))
}

// restart restarts the killed node and lets the writers run, for the given duration in total.
func (s *demoCluster) restart(ctx context.Context, killed *demoNode, duration time.Duration) error {
	begin := time.Now()
	if err := killed.start(); err != nil {
		return err
	}
	if err := killed.waitReady(ctx); err != nil {
		return err
	}
	took := time.Since(begin)
	s.printf("%s is restarted. After %v it has caught up from its own log and the leader.",
		killed.id, took.Round(time.Millisecond))
	return proc.Sleep(ctx, duration-took)
}

// writeJobs inserts uniquely named jobs until quit is closed or ctx is done. It never retries a
// name, because a retry after a lost response could conflict with the first attempt. Each job's
// value is its key, so that a mix-up is detectable.
func (i *demoNode) writeJobs(ctx context.Context, name string, quit <-chan struct{}, writes *writeRecorder) {
	wait := writePause
	for n := 0; ; n++ {
		select {
		case <-quit:
			return
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		key := fmt.Sprintf("%s-%06d", name, n)
		_, err := i.client.Insert(ctx, tree.Path{"jobs", key}, key)
		writes.record(key, err)
		if wait = writePause; err != nil {
			wait = errorBackoff
		}
	}
}
