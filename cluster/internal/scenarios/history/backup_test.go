package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/raft/raftfsm"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// slowWriter sleeps before each chunk of a backup, so that writes interleave with it.
type slowWriter struct{ bytes.Buffer }

func (w *slowWriter) Write(p []byte) (int, error) {
	time.Sleep(time.Second)
	return w.Buffer.Write(p)
}

func mustRead(t *testing.T, data []byte) cluster.Backup {
	t.Helper()
	b, err := cluster.ReadBackup(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// filled returns a backup of a few MiB, which is restored in several parts.
func filled(t *testing.T, key string) cluster.Backup {
	t.Helper()
	edit := tree.New().Edit()
	for i := range 40 {
		if err := edit.Set(tree.Path{"items", fmt.Sprint(key, i)}, tree.StringValue(strings.Repeat(key, 50_000))); err != nil {
			t.Fatal(err)
		}
	}
	return cluster.Backup{Tree: edit.Tree()}
}

func TestBackupUnderWritesIsTheStateAtOneRevision(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes[v.Follower()], testcluster.Within(t, time.Hour)
		if _, err := node.Restore(ctx, filled(t, "a"), nil); err != nil {
			t.Fatal(err)
		}
		digests := map[uint64]tree.Digest{}
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 500 {
				if _, err := node.Set(ctx, tree.Path{"items", fmt.Sprint("a", i%50)}, i); err != nil {
					t.Error(err)
				}
				now := node.Tree()
				digests[now.Revision()] = now.Digest()
				time.Sleep(100 * time.Millisecond)
			}
		}()
		time.Sleep(10 * time.Second)
		var written slowWriter
		wrote, err := node.Backup(ctx, &written)
		if err != nil {
			t.Fatal(err)
		}
		if node.Tree().Revision() < wrote.Tree.Revision()+10 {
			t.Error("nothing was written during the backup")
		}
		<-done
		read := mustRead(t, written.Bytes())
		revision, digest := read.Tree.Revision(), read.Tree.Digest()
		if digest != digests[revision] || digest != wrote.Tree.Digest() {
			t.Errorf("revision %d has digest %v, and the backup %v", revision, digests[revision], digest)
		}
		if read.Cluster != cluster.DefaultCluster || !read.Time.Equal(wrote.Time.Truncate(time.Millisecond)) {
			t.Errorf("it is of %q at %v, want %v", read.Cluster, read.Time, wrote.Time)
		}
	})
}

// Ordinary watches see the old state and then the restored one, with nothing in between. A watch of
// every change learns that it has missed some.
func TestWatchesSeeARestoreAsOneStep(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		leader := v.Nodes[v.Leader()]
		for _, key := range []string{"a0", "a1", "old"} {
			if _, err := leader.Set(ctx, tree.Path{"items", key}, "x"); err != nil {
				t.Fatal(err)
			}
		}
		v.Converged()
		query, err := tree.ParseQuery([]byte(`{"items":{"_":"$count"}}`))
		if err != nil {
			t.Fatal(err)
		}
		type seen struct {
			values string
			resets int
		}
		results := make(chan seen, 6)
		for _, node := range v.Nodes {
			for _, options := range [][]cluster.WatchOption{nil, {cluster.EveryChange()}} {
				go func() {
					var s seen
					for event, err := range node.Watch(ctx, query, options...) {
						if err != nil {
							break
						}
						s.values += fmt.Sprint(event.Value, " ")
						if event.Reset {
							s.resets++
						}
					}
					if options == nil {
						s.resets = -1
					}
					results <- s
				}()
			}
		}
		synctest.Wait()
		backup := filled(t, "a")
		if _, err := leader.Restore(ctx, backup, nil, cluster.Exists(tree.Path{"items", "old"})); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		time.Sleep(time.Second)
		v.StopAll()
		for range 6 {
			if s := <-results; s.values != `{"items":3} {"items":40} ` || s.resets == 0 {
				t.Errorf("a watch has seen %+v", s)
			}
		}
	})
}

func TestWriteOnWhatWasReadBeforeARestoreIsRefused(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes[v.Leader()], testcluster.Within(t, time.Hour)
		must := func(revision uint64, err error) uint64 {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			return revision
		}
		must(node.Set(ctx, tree.Path{"a"}, "backed up"))
		must(node.Set(ctx, tree.Path{"same"}, 1))
		var written bytes.Buffer
		backup, err := node.Backup(ctx, &written)
		must(0, err)
		read := must(node.Set(ctx, tree.Path{"a"}, "later"))
		restored := must(node.Restore(ctx, mustRead(t, written.Bytes()), nil, cluster.Unmodified(nil, read)))
		if restored <= read || restored <= backup.Tree.Revision() {
			t.Errorf("restored as revision %d after %d", restored, read)
		}
		for _, known := range []uint64{backup.Tree.Revision(), read} {
			if _, err := node.Set(ctx, tree.Path{"a"}, "stale", cluster.Unmodified(tree.Path{"a"}, known)); !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("a write on what was read at revision %d: %v", known, err)
			}
			must(node.Set(ctx, tree.Path{"same"}, 1, cluster.Unmodified(tree.Path{"same"}, known)))
		}
		if _, err := node.Restore(ctx, backup, nil, cluster.Unmodified(nil, read)); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("a restore on what was read before another: %v", err)
		}
		if _, err := node.Restore(ctx, backup, nil, cluster.Equals(nil, map[string]any{})); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("a restore into an empty cluster: %v", err)
		}
		must(node.Set(ctx, tree.Path{"a"}, "fresh", cluster.Unmodified(tree.Path{"a"}, restored)))
		v.Converged()
	})
}

// The leader is restarted after each part.
func TestRestoreOutlivesLeaders(t *testing.T) {
	testcluster.Run(t, 5, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes[v.Follower()], testcluster.Within(t, time.Hour)
		arrived, finished := make(chan struct{}, 100), make(chan error, 1)
		want := filled(t, "a")
		go func() {
			_, err := node.Restore(ctx, want, func(now, total int64) {
				if now > total {
					t.Errorf("%d of %d bytes have arrived", now, total)
				}
				arrived <- struct{}{}
			})
			finished <- err
		}()
		for changes := 0; ; {
			select {
			case <-arrived:
				if leader := v.Leader(); v.Nodes[leader] != node && changes < 3 {
					v.Stop(leader)
					time.Sleep(3 * time.Second)
					v.Start(leader)
					changes++
				}
				continue
			case err := <-finished:
				if err != nil || changes == 0 {
					t.Fatalf("restored after %d changes of the leader with error %v", changes, err)
				}
			}
			break
		}
		v.Converged()
		if got := node.Tree().Root().Value(); !got.Equal(want.Tree.Root().Value()) {
			t.Errorf("restored %d items", node.Tree().Len())
		}
	})
}

// Of two concurrent restores, one succeeds and the other returns an error.
func TestSupersededRestoreFails(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, first := testcluster.Within(t, time.Hour), v.Nodes["a"]
		v.Leader()
		second := func(arrived, _ int64) {
			if arrived > 1<<19 {
				return
			}
			if _, err := v.Nodes["b"].Restore(ctx, filled(t, "b"), nil); err != nil {
				t.Error(err)
			}
		}
		if _, err := first.Restore(ctx, filled(t, "a"), second); !errors.Is(err, cluster.ErrConflict) || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("the first one ends with %v", err)
		}
		v.Converged()
		if _, ok := first.Tree().Get(tree.Path{"items", "b0"}); !ok || first.Tree().Len() != 41 {
			t.Errorf("the second one is not there: %d items", first.Tree().Len())
		}
	})
}

func TestBackupEndsWithItsContext(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes["a"]
		if _, err := node.Restore(testcluster.Within(t, time.Hour), filled(t, "a"), nil); err != nil {
			t.Fatal(err)
		}
		var written slowWriter
		if _, err := node.Backup(testcluster.Within(t, 3*time.Second), &written); err == nil || written.Len() == 0 {
			t.Errorf("%d bytes were written, with error %v", written.Len(), err)
		}
		if _, err := cluster.ReadBackup(&written.Buffer); !errors.Is(err, cluster.ErrCorrupt) {
			t.Errorf("what was written reads with error %v", err)
		}
	})
}

// TestRestoreInProgressCausesNoSnapshots matters because each snapshot would copy all staged parts.
func TestRestoreInProgressCausesNoSnapshots(t *testing.T) {
	small := func(cfg *cluster.Config) { cfg.SnapshotBytes = 1 << 20 }
	testcluster.Run(t, 1, small, func(t *testing.T, v *testcluster.Virtual) {
		mustHave := func(snapshots int) {
			t.Helper()
			time.Sleep(3 * time.Second)
			if taken := v.Disks["a"].Snapshots(); len(taken) != snapshots {
				t.Errorf("there are %d snapshots, want %d", len(taken), snapshots)
			}
		}
		// The restores run between two checks. A check during the second one would rightly take a
		// snapshot, to compact the parts that the first one abandoned.
		time.Sleep(raftfsm.SnapshotCheck / 2)
		backup := manyItems(t, "x", 20_000)
		ctx, stop := context.WithCancel(t.Context())
		halt := func(arrived, total int64) {
			if arrived > total*2/3 {
				stop()
			}
		}
		if _, err := v.Nodes["a"].Restore(ctx, backup, halt); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		mustHave(0)
		if _, err := v.Nodes["a"].Restore(t.Context(), backup, nil); err != nil {
			t.Fatal(err)
		}
		mustHave(1)
	})
}
