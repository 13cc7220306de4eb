package reads

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestWatchResumesOnAnotherNodeWithoutGapsOrDuplicates resumes on the next node after each change, under
// concurrent writes.
func TestWatchResumesOnAnotherNodeWithoutGapsOrDuplicates(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		const writes = 30
		writer := v.Nodes[v.Leader()]
		var writing sync.WaitGroup
		writing.Go(func() {
			for i := range writes {
				if _, err := writer.Set(context.Background(), tree.Path{"n"}, i); err != nil {
					t.Error(err)
				}
				writer.Set(context.Background(), tree.Path{"beside"}, i)
				time.Sleep(time.Duration(i%3) * time.Millisecond)
			}
		})
		var seen []string
		last := uint64(0)
		for hop := 0; len(seen) < writes; hop++ {
			node := v.Nodes[v.Peers[hop%3].ID]
			taken := 0
			for event, err := range node.Watch(testcluster.Within(t, time.Minute), tree.Subtree(tree.Path{"n"}), cluster.EveryChange(), cluster.Since(last)) {
				if err != nil || event.Reset {
					t.Fatalf("after revision %d: %v, %v", last, scenarios.EventText(event), err)
				}
				if last = event.Revision; len(event.Changes()) > 0 {
					seen = append(seen, scenarios.EventText(event))
				}
				if taken++; taken > hop%4 || len(seen) == writes {
					break
				}
			}
		}
		writing.Wait() // the responses may arrive after the events
		for i, got := range seen {
			wantText(t, "the next change", got, fmt.Sprintf("%d: %d", 2*i+1, i))
		}
	})
}

func TestWatchSinceARevisionYieldsWhatFollowed(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, n := v.Nodes[v.Leader()], tree.Subtree(tree.Path{"n"})
		setAll(t, node, "a", "b", "c", "b")
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"beside"}, 1)) // 5
		for _, test := range []struct {
			since   uint64
			every   bool
			want    string
			changes string
		}{
			{0, true, `[1: "a" 2: "b" 3: "c" 4: "b" 5: "b" synced]`, `[[n:->"a"] [n:"a"->"b"] [n:"b"->"c"] [n:"c"->"b"] []]`},
			{2, true, `[3: "c" 4: "b" 5: "b" synced]`, `[[n:"b"->"c"] [n:"c"->"b"] []]`},
			{4, true, `[5: "b" synced]`, `[[]]`},
			{5, true, `[5: "b" synced]`, `[[]]`},
			{0, false, `[5: "b" synced]`, `[[n:->"b"]]`},
			{2, false, `[5: "b" synced]`, `[[]]`},
			{3, false, `[5: "b" synced]`, `[[n:"c"->"b"]]`},
			{5, false, `[5: "b" synced]`, `[[]]`},
		} {
			options := []cluster.WatchOption{cluster.Since(test.since)}
			if test.every {
				options = append(options, cluster.EveryChange())
			}
			ctx, cancel := context.WithCancel(t.Context())
			w := scenarios.WatchLoop(ctx, node, n, options...)
			wantText(t, fmt.Sprintf("since %d, every %v", test.since, test.every), w.Marked(), test.want)
			var changes [][]string
			for _, event := range w.Events {
				changes = append(changes, differences(event))
			}
			wantText(t, fmt.Sprintf("changes since %d, every %v", test.since, test.every), changes, test.changes)
			cancel()
			<-w.Done
		}
	})
}

func TestWatchSinceARevisionOfTheFutureWaits(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, n := v.Nodes[v.Leader()], tree.Subtree(tree.Path{"n"})
		ctx, cancel := context.WithCancelCause(t.Context())
		every, latest := scenarios.WatchLoop(ctx, node, n, cluster.Since(3), cluster.EveryChange()), scenarios.WatchLoop(ctx, node, n, cluster.Since(3))
		never := scenarios.WatchLoop(ctx, node, n, cluster.Since(1000))
		setAll(t, node, 1, 2)
		if len(every.Results())+len(latest.Results()) > 0 {
			t.Errorf("at revision 2, since 3: %v, %v", every.Results(), latest.Results())
		}
		setAll(t, node, 3, 4)
		wantText(t, "every change", withoutMarks(every), "[4: 4]")
		wantText(t, "the latest", latest.Results()[len(latest.Events)-1], "4: 4")
		cause := errors.New("enough")
		cancel(cause)
		if <-never.Done; !errors.Is(never.Err, cause) || len(never.Events) > 0 {
			t.Errorf("a revision that never came: %v, %v", never.Results(), never.Err)
		}
	})
}

// withoutMarks returns the results of the events that report a change.
func withoutMarks(w *scenarios.Watcher) (results []string) {
	for i, text := range w.Results() {
		if len(w.Events[i].Changes()) > 0 {
			results = append(results, text)
		}
	}
	return results
}

func TestWatchSinceARevisionBeforeTheHistoryIsReset(t *testing.T) {
	testcluster.Run(t, 1, smallHistory, func(t *testing.T, v *testcluster.Virtual) {
		node, n := v.Nodes[v.Leader()], tree.Subtree(tree.Path{"n"})
		setAll(t, node, 1, 2)
		overflow(t, node, smallHistoryBytes)
		every := scenarios.WatchLoop(t.Context(), node, n, cluster.Since(1), cluster.EveryChange())
		latest := scenarios.WatchLoop(t.Context(), node, n, cluster.Since(1))
		strict := scenarios.WatchLoop(t.Context(), node, n, cluster.Since(1), cluster.EndWhenSlow())
		setAll(t, node, 3)
		for _, w := range []*scenarios.Watcher{every, latest} {
			wantText(t, "events", w.Marked(), "[22: 2 synced reset 23: 3]")
			wantText(t, "changes of the first", w.Events[0].Changes(), "[]")
			wantText(t, "changes of the second", differences(w.Events[1]), "[n:2->3]")
		}
		if <-strict.Done; !errors.Is(strict.Err, cluster.ErrSlow) || len(strict.Events) > 0 {
			t.Errorf("a watch that must miss nothing: %v, %v", strict.Marked(), strict.Err)
		}
	})
}

// TestWatchResumesAfterARestart checks that replaying the log refills the history.
func TestWatchResumesAfterARestart(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		setAll(t, v.Nodes[id], 1, 2, 3)
		v.Stop(id)
		setAll(t, v.Nodes[v.Leader()], 4, 5)
		w := scenarios.WatchLoop(t.Context(), v.Start(id), tree.Subtree(tree.Path{"n"}), cluster.EveryChange(), cluster.Since(2))
		v.Converged()
		wantText(t, "since 2", withoutMarks(w), "[3: 3 4: 4 5: 5]")
		for _, event := range w.Events {
			if event.Reset {
				t.Errorf("reset at %s", scenarios.EventText(event))
			}
		}
	})
}

// TestWatchSinceARevisionBeforeTheSnapshotOfARestartIsReset also checks that a watch from the
// snapshot's revision on is not reset.
func TestWatchSinceARevisionBeforeTheSnapshotOfARestartIsReset(t *testing.T) {
	testcluster.Run(t, 3, cutOftenWithoutHistory, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		setAll(t, v.Nodes[id], 1, 2, 3)
		time.Sleep(10 * time.Second) // waits for snapshots and log compaction
		v.Stop(id)
		node, n := v.Start(id), tree.Subtree(tree.Path{"n"})
		before := scenarios.WatchLoop(t.Context(), node, n, cluster.EveryChange(), cluster.Since(1))
		since := scenarios.WatchLoop(t.Context(), node, n, cluster.EveryChange(), cluster.Since(3))
		setAll(t, v.Nodes[v.Leader()], 4)
		v.Converged()
		synctest.Wait()
		wantText(t, "before the snapshot", before.Marked(), "[3: 3 synced reset 4: 4]")
		wantText(t, "since it", since.Marked(), "[3: 3 synced 4: 4]")
	})
}
