package releases

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// Release 98feba3 stored no history. A node records it from the snapshot after which it replays the log.
func TestHistoryOfAnUpgradedDirectoryStartsAtItsSnapshot(t *testing.T) {
	tier.Long(t)
	const snapshot, last = 12, 24 // revisions of the fixtures
	for name, storage := range logStores {
		t.Run(name, func(t *testing.T) {
			scenarios.SkipIfUnsupported(t, storage)
			dir := testcluster.Unzip(t, filepath.Join(testdata, "releases/98feba3", name+".zip"))
			found, err := cluster.Inspect(dir, storage, nil)
			if err != nil || len(found.HistoryDamage) > 0 || len(found.Snapshots) != 1 || found.Snapshots[0].Revision != snapshot {
				t.Fatalf("snapshots %+v, damage %v, error %v", found.Snapshots, found.HistoryDamage, err)
			}
			// The second start is from a newer snapshot, so only the stored history has the changes.
			for _, start := range []string{"first start", "second start"} {
				node, ctx := openDataDir(t, storage, dir), testcluster.Within(t, time.Minute)
				for _, revision := range []uint64{0, snapshot - 1} {
					_, err := node.TreeAt(ctx, revision)
					if gone, ok := errors.AsType[*cluster.CompactedError](err); !ok || !errors.Is(err, cluster.ErrCompacted) || gone.Oldest != snapshot {
						t.Errorf("%s: reading revision %d: %v", start, revision, err)
					}
				}
				if oldest := node.Status().Remembered; oldest != snapshot {
					t.Errorf("%s: the oldest revision is %d, want %d", start, oldest, snapshot)
				}

				past, err := node.TreeAt(ctx, snapshot)
				if err != nil {
					t.Fatalf("%s: %v", start, err)
				}
				got, _ := past.Get(tree.Path{"snapshot"})
				want, _ := found.Tree.Get(tree.Path{"snapshot"})
				if past.Root().Len() != 1 || !got.Value().Equal(want.Value()) {
					t.Errorf("%s: revision %d is %v", start, snapshot, past.Root().Value())
				}

				var replayed, revisions []uint64
				for event, err := range node.Watch(ctx, tree.Subtree(tree.Path{"log"}), cluster.EveryChange(), cluster.Since(snapshot)) {
					if err != nil || event.Reset {
						t.Fatalf("%s: reset is %t, error %v", start, event.Reset, err)
					}
					if event.Synced {
						break
					}
					replayed = append(replayed, event.Revision)
				}
				for revision := uint64(snapshot + 1); revision <= last; revision++ {
					revisions = append(revisions, revision)
				}
				if !slices.Equal(replayed, revisions) {
					t.Errorf("%s: a watch replays %v, want %v", start, replayed, revisions)
				}
				if err := errors.Join(scenarios.Inside(node).TakeSnapshot(), node.Close()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestChangesOfAnEarlierReleaseHaveNoStampAndCanBeReverted(t *testing.T) {
	node := openDataDir(t, logStores["bolt"], testcluster.Unzip(t, filepath.Join(testdata, "releases/c75bdd97", "bolt.zip")))
	ctx, old := testcluster.Within(t, time.Minute), scenarios.ListHistory(t, node, tree.Path{"log", "n"})
	for _, change := range old {
		if !change.Time.IsZero() || change.Author != "" {
			t.Errorf("revision %d is by %q at %v", change.Revision, change.Author, change.Time)
		}
	}
	past, err := node.TreeAt(ctx, old[0].Revision-1)
	if err != nil {
		t.Fatal(err)
	}
	scenarios.ExpectReverted(t, node, tree.Path{"log", "n"}, past)
	if _, err := node.RevisionAt(ctx, time.Now().Add(-time.Hour)); !errors.Is(err, cluster.ErrCompacted) {
		t.Errorf("a time before the upgrade: %v", err)
	}
}
