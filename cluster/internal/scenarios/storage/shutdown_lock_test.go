package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
)

// A script may run its next command as soon as the old process has released its port.
func TestNextProcessWaitsForAShutdownSnapshot(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		storage *cluster.Storage
		stall   time.Duration
		inspect bool
		want    error
	}{
		"open":               {stall: 4 * time.Second},
		"wal":                {stall: 4 * time.Second, storage: wal.Storage},
		"abandoned snapshot": {stall: 7 * time.Second},
		"inspect":            {stall: 4 * time.Second, inspect: true},
		"hung disk":          {stall: 15 * time.Second, inspect: true, want: cluster.ErrInUse},
	} {
		t.Run(name, func(t *testing.T) {
			scenarios.SkipIfUnsupported(t, c.storage)
			dir := t.TempDir()
			onDisk := func(cfg *cluster.Config) { cfg.Dir, cfg.Storage, cfg.Tune = dir, c.storage, nil }
			runWithHistory(t, 1, onDisk, func(t *testing.T, v *testcluster.Virtual) {
				v.Stop("a")
				cfg, begun := v.ConfigOf("a"), make(chan struct{})
				cfg.Tune = func(e *cluster.Engine) {
					e.Snapshots = hookedSnapshots{scenarios.Must(raft.NewFileSnapshotStore(dir, 2, io.Discard)), func() error {
						close(begun)
						time.Sleep(c.stall)
						return nil
					}}
				}
				old := scenarios.Must(cluster.Open(t.Context(), cfg))
				defer time.Sleep(c.stall)
				since, orders := scenarios.WriteOrders(t, old)
				writeLongLog(t, old)
				go old.Shutdown(t.Context())
				<-begun
				if c.inspect {
					found, err := cluster.Inspect(dir, c.storage, nil)
					if !errors.Is(err, c.want) {
						t.Errorf("Inspect returned %v, want %v", err, c.want)
					}
					// A snapshot that is listed before the stop ends may be deleted, and would count as damaged.
					if err == nil && (len(found.Damage) > 0 || len(found.Snapshots) == 0 || found.Snapshots[0].Revision != old.Tree().Revision()) {
						t.Errorf("Inspect found the snapshots %+v and the damage %v, want the snapshot of the stop", found.Snapshots, found.Damage)
					}
					return
				}
				scenarios.ExpectOrders(t, startWithTree(t, v, "a", old.Tree()), since, orders)

				began := time.Now()
				if _, err := cluster.Inspect(dir, c.storage, nil); !errors.Is(err, cluster.ErrInUse) || time.Since(began) > time.Second {
					t.Errorf("beside a running node, Inspect returned %v after %v, want ErrInUse within 1s", err, time.Since(began))
				}
			})
		})
	}
}

// A starting node waits only 1 s for the log's lock, and large snapshots take longer to read.
func TestInspectReadsSnapshotsBeforeItLocksTheLog(t *testing.T) {
	t.Parallel()
	scenarios.SkipIfUnsupported(t, wal.Storage)
	var dir string
	node := scenarios.OpenReal(t, 1, func(cfg *cluster.Config) { dir, cfg.Storage = cfg.Dir, wal.Storage })[0]
	writeAndSnapshot(t, node)
	node.Close()

	// Emptying the snapshots at the moment of the lock makes any later read of them fail.
	emptying, emptied := *wal.Storage, 0
	emptying.View = func(path string) (cluster.LogStore, error) {
		for _, file := range scenarios.Must(filepath.Glob(filepath.Join(dir, datadir.SnapshotsDir, "*", datadir.SnapshotStateFile))) {
			if err := os.Truncate(file, 0); err != nil {
				return nil, err
			}
			emptied++
		}
		return wal.Storage.View(path)
	}
	found, err := cluster.Inspect(dir, &emptying, nil)
	if err != nil || len(found.Damage) > 0 || emptied == 0 || len(found.Snapshots) != emptied {
		t.Errorf("Inspect found %d of %d snapshots, the damage %v and the error %v", len(found.Snapshots), emptied, found.Damage, err)
	}
}
