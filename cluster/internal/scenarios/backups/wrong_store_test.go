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

// unlocatedStore has no Locate method, and cannot be compared with ==.
type unlocatedStore struct {
	backup.Store
	_ []string
}

func TestStoresWithoutALocationMustBeIdenticalForAFirstStart(t *testing.T) {
	t.Parallel()
	dir := backup.Dir(t.TempDir())
	store, archive := &unlocatedStore{Store: dir}, &backup.Archive{Store: unlocatedStore{Store: dir}}
	other := unlocatedStore{Store: backup.Dir(t.TempDir())}
	for name, c := range map[string]struct {
		to, from *backup.Archive
		want     error
	}{
		"one archive":               {archive, archive, nil},
		"one store in two archives": {&backup.Archive{Store: store, Recent: 3}, &backup.Archive{Store: store}, nil},
		"two stores":                {&backup.Archive{Store: &other}, &backup.Archive{Store: store}, cluster.ErrNotReady},
		"two incomparable stores":   {&backup.Archive{Store: other}, archive, cluster.ErrNotReady},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := must(cluster.Open(t.Context(), cluster.Config{Dev: true, Backups: cluster.BackupConfig{To: c.to, RestoreFrom: c.from}}))
				defer node.Close()
				got := node.Status().NotReady
				if !errors.Is(got, c.want) {
					t.Errorf("got %v, want %v", got, c.want)
				}
			})
		})
	}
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
