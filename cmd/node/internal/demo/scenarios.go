package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

const (
	// sampleItems and samplePause make the scenario last 2 s.
	sampleItems = 8
	samplePause = 250 * time.Millisecond

	// sampleQuery selects the keys of all items.
	sampleQuery = `{"items":{"_":"$key"}}`
)

// sampleResult is one result received by the watching node.
type sampleResult struct {
	revision uint64
	// keys are the item keys in tree order, which is also chronological.
	keys []string
	// err is set only in the last value, and is why the watch ended.
	err error
}

// sample runs the example of the original GState: one node inserts items.<time> while another
// watches the keys. It returns when the watcher has seen all items. Intermediate results may be
// skipped.
func (s *demoCluster) sample(ctx context.Context) error {
	writer, watcher := s.nodes[0], s.nodes[2]
	s.title("One node writes, another watches")
	s.printf("Node %s keeps inserting items.<time>; each write creates the next revision of the tree.", writer.id)
	s.printf("Node %s watches the query %s, which selects the keys of all "+
		"items. It receives the current result, then each new result.", watcher.id, sampleQuery)
	ctx, cancel := context.WithCancel(ctx)
	results := watcher.watchSample(ctx)
	defer func() {
		cancel()
		for range results { // wait for the watch goroutine to exit
		}
	}()
	var inserted []string
	var last sampleResult
	due := time.NewTicker(samplePause)
	defer due.Stop()
	stalled := time.NewTimer(stallTimeout)
	defer stalled.Stop()
	var stamp int64
	for len(inserted) < sampleItems || len(last.keys) < len(inserted) {
		select {
		case <-due.C:
			if len(inserted) == sampleItems {
				continue // only the watcher's results are outstanding
			}
			// The keys must increase, even if two ticks fall into one millisecond or the clock is set back.
			stamp = max(stamp+1, time.Now().UnixMilli())
			key := strconv.FormatInt(stamp, 10) // sorts numerically
			revision, err := writer.client.Insert(ctx, tree.Path{"items", key}, map[string]any{"by": writer.id})
			if err != nil {
				return fmt.Errorf("insert of items.%s: %w", key, err)
			}
			s.printf("%s inserts items.%s at revision %d", writer.id, key, revision)
			inserted = append(inserted, key)
			stalled.Reset(stallTimeout)
		case seen := <-results: // closed when ctx is done
			if err := cmp.Or(seen.err, ctx.Err()); err != nil {
				return err
			}
			s.printf("%s sees revision %d, keys: %d", watcher.id, seen.revision, len(seen.keys))
			if seen.revision < last.revision || len(seen.keys) < len(last.keys) {
				s.check(false, "a watch never returns to an older result")
			}
			if len(seen.keys) > len(last.keys) {
				stalled.Reset(stallTimeout)
			}
			last = seen
		case <-stalled.C:
			return fmt.Errorf("node %s saw %d items, but %d were inserted",
				watcher.id, len(last.keys), len(inserted))
		}
	}
	s.check(slices.Equal(inserted, last.keys), "node %s saw all %d items, in order", watcher.id, len(inserted))
	return nil
}

// watchSample watches sampleQuery in a goroutine, which closes the channel when ctx is done. The node
// coalesces results while the receiver is slow.
func (i *demoNode) watchSample(ctx context.Context) <-chan sampleResult {
	results := make(chan sampleResult)
	go func() {
		defer close(results)
		query, _ := tree.ParseQuery([]byte(sampleQuery)) // a valid constant
		for event, err := range i.client.WatchQuery(ctx, query) {
			var result struct{ Items []string }
			if err == nil {
				err = event.Decode(&result)
			}
			select {
			case results <- sampleResult{event.Revision, result.Items, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return results
}

// staleUpdate shows in six steps that a stale update cannot recreate a removed item. Existence is
// checked when the update is applied from the log, after the removal, and not against the sender's
// local tree. Every replica therefore reaches the same result without coordination.
func (s *demoCluster) staleUpdate(ctx context.Context) error {
	first, second := s.nodes[0], s.nodes[1]
	user := tree.Path{"users", "anna"}
	s.title("A stale update is rejected")

	revision, err := first.client.Insert(ctx, user, map[string]any{"name": "Anna", "age": 41})
	if err != nil {
		return fmt.Errorf("insert of %s: %w", user, err)
	}
	s.printf("1) Node %s inserts %s: revision %d.", first.id, user, revision)

	shown, err := second.client.Get(ctx, user, client.AtRevision(revision))
	if err != nil {
		return err
	}
	s.printf("2) Node %s reads %s and shows it in a form.", second.id, shown.Value)

	if revision, err = first.client.Remove(ctx, user); err != nil {
		return fmt.Errorf("remove of %s: %w", user, err)
	}
	s.printf("3) Node %s removes %s: revision %d. The form still shows the user.", first.id, user, revision)

	// Every node's tree must be unchanged at the end.
	before, err := s.awaitConvergence(ctx)
	if err != nil {
		return err
	}
	s.printf("4) Node %s saves the form without reading again: an update with age 42.", second.id)
	_, err = second.client.Update(ctx, user, map[string]any{"age": 42})
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return fmt.Errorf("update of %s: %w", user, err)
	}
	s.check(err != nil, "5) The update is ordered after the removal, so it is rejected: %v.", err)
	after, err := s.awaitConvergence(ctx)
	if err != nil {
		return err
	}
	s.printf("   A digest is a hash of the whole tree: equal digests mean equal trees.")
	for _, v := range after {
		s.printf("   %s", v)
	}
	unchanged := slices.EqualFunc(before, after, treeState.sameTree)
	s.check(unchanged, "6) No node's tree has changed: revisions and digests are the same as before the update.")
	return nil
}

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
	id, err := s.nodes[0].awaitLeader(ctx)
	if err != nil {
		return err
	}
	leader := slices.IndexFunc(s.nodes, func(i *demoNode) bool { return i.id == id })
	if leader < 0 {
		return fmt.Errorf("the leader, %s, is not a node of the demo", id)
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
	if !ctxutil.Sleep(ctx, writing/4) {
		return ctx.Err()
	}
	s.printf("After %d acknowledged writes the leader, %s, is killed (SIGKILL).", writes.acknowledged(), leader.id)
	leader.process.kill()
	before := writes.acknowledged()
	if err := s.awaitFailover(ctx, leader, writing*3/8, writes); err != nil {
		return err
	}
	s.passed("writes continued without %s: %d more were acknowledged", leader.id, writes.acknowledged()-before)
	return s.restart(ctx, leader, writing*3/8)
}

// awaitFailover reports the election of a new leader and lets the writers run. It takes the given
// duration, or longer if a loaded machine delays the election or the next acknowledged write.
func (s *demoCluster) awaitFailover(ctx context.Context, killed *demoNode, duration time.Duration, writes *writeRecorder) error {
	begin := time.Now()
	survivor := s.nodes[slices.IndexFunc(s.nodes, func(i *demoNode) bool { return i != killed })]
	leader, err := survivor.awaitLeader(ctx)
	if err != nil {
		return err
	}
	took := time.Since(begin)
	s.printf("%v later, the other two nodes have elected %s.", took.Round(time.Millisecond), leader)
	if err := writes.awaitNext(ctx); err != nil {
		return err
	}
	ctxutil.Sleep(ctx, duration-time.Since(begin))
	return ctx.Err()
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
	ctxutil.Sleep(ctx, duration-took)
	return ctx.Err()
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
