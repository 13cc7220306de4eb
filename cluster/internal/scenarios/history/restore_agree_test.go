package history

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// restoringFromDirs gives each member the directory that dirs has for it when it starts.
func restoringFromDirs(dirs map[string]string) func(*cluster.Config) {
	return func(cfg *cluster.Config) {
		archive := &backup.Archive{Store: backup.Dir(dirs[cfg.ID])}
		cfg.Backups = cluster.BackupConfig{To: archive, RestoreFrom: archive}
	}
}

func TestMemberOfAnUnwrittenClusterRestartsWhileAnotherIsDown(t *testing.T) {
	shared := t.TempDir()
	testcluster.Run(t, 3, restoringFromDirs(map[string]string{"a": shared, "b": shared, "c": shared}), func(t *testing.T, v *testcluster.Virtual) {
		time.Sleep(5 * time.Second)
		v.Stop("c")
		v.Stop("b")
		if err := v.Start("b").WaitReady(testcluster.Within(t, 10*time.Second)); err != nil {
			t.Error(err)
		}
		if left, err := os.ReadDir(shared); err != nil || len(left) > 0 {
			t.Errorf("the store holds %v: %v", left, err)
		}
	})
}

func TestMemberWithDataLogsThatItIgnoresTheStore(t *testing.T) {
	var log scenarios.LogRecorder
	store := &backup.Archive{Store: backup.Dir(t.TempDir())}
	var restoreFrom *backup.Archive
	testcluster.Run(t, 1, func(cfg *cluster.Config) {
		cfg.Backups.RestoreFrom, cfg.Logger = restoreFrom, cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil)))
	}, func(t *testing.T, v *testcluster.Virtual) {
		restart := func(how string, from *backup.Archive, want int) {
			v.Stop("a")
			restoreFrom = from
			v.Start("a")
			time.Sleep(10 * time.Second)
			if got := strings.Count(strings.Join(log.Take(), "\n"), "because the cluster has data"); got != want {
				t.Errorf("a start %s logs the message %d times, want %d", how, got, want)
			}
		}
		v.MustApply("a", cluster.Put(tree.Path{"x"}, 1))
		restart("from the log", store, 1)
		if err := scenarios.Inside(v.Nodes["a"]).TakeSnapshot(); err != nil {
			t.Fatal(err)
		}
		restart("from a snapshot", store, 1)
		restart("without a store", nil, 0)
	})
}
