package backups

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
)

func TestEmptyStoreThatIsNotTheClustersOwnMeansNoFirstStart(t *testing.T) {
	t.Parallel()
	for name, backUpTo := range map[string]func(t *testing.T, right backup.Store) *backup.Archive{
		"a drill":           func(*testing.T, backup.Store) *backup.Archive { return nil },
		"a rebuild":         func(_ *testing.T, right backup.Store) *backup.Archive { return &backup.Archive{Store: right} },
		"a staging cluster": func(t *testing.T, _ backup.Store) *backup.Archive { return &backup.Archive{Store: newStore(t)} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				right, wrong := newStore(t), newStore(t)
				lost := loseCluster(t, restoringFrom(right), "saved")
				c := bootstrap(t, cluster.BackupConfig{To: backUpTo(t, right), RestoreFrom: &backup.Archive{Store: wrong}})
				wantWaiting(t, c, string(wrong.Dir)+" is empty")
				check(t, os.CopyFS(string(wrong.Dir), os.DirFS(string(right.Dir))))
				wantRestored(t, c.nodes, "saved", lost)
			})
		})
	}
}

func TestSingleMemberStartsEmptyOnlyFromItsOwnStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := backup.Dir(t.TempDir())
		notReady := func(to *backup.Archive) error {
			node := must(cluster.Open(t.Context(), cluster.Config{Dev: true, Backups: cluster.BackupConfig{To: to, RestoreFrom: &backup.Archive{Store: dir}}}))
			defer node.Close()
			return node.Status().NotReady
		}
		err := notReady(nil)
		if !errors.Is(err, cluster.ErrNotReady) || !strings.Contains(err.Error(), "--backup-to") {
			t.Errorf("without a store for backups: %v", err)
		}
		check(t, notReady(&backup.Archive{Store: dir + "/"}))
		link := filepath.Join(t.TempDir(), "link")
		check(t, os.Symlink(string(dir), link))
		check(t, notReady(&backup.Archive{Store: backup.Dir(link)}))
	})
}

// This happens in the rolling upgrade of an unwritten cluster, because v0.11.0 starts from any empty store.
func TestMemberWithoutAStoreOfItsOwnFollowsTheOthersEmptyStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		own := restoringFrom(newStore(t))
		c := bootstrap(t, own, own, cluster.BackupConfig{RestoreFrom: own.RestoreFrom})
		time.Sleep(5 * time.Second)
		for _, node := range c.nodes {
			check(t, node.Status().NotReady)
		}
	})
}
