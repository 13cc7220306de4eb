package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// postdate replaces the newest backup with one that a leader took whose clock was a year ahead.
func postdate(t *testing.T, store *faultyStore) {
	archive := &backup.Archive{Store: store.Dir}
	e := must(archive.List(t.Context()))[0]
	content := string(must(os.ReadFile(store.path(e.Name))))
	check(t, errors.Join(os.Remove(store.path(e.Name)), os.Remove(store.path(e.Name+".sha256"))))
	e.Time = e.Time.AddDate(1, 0, 0)
	must(archive.Save(t.Context(), e, strings.NewReader(content)))
}

func TestBackupFromTheFutureHidesNeitherALaterOneNorAFailure(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	archive := &backup.Archive{Store: store}
	clustertest.Run(t, tier.Pick(1, 3), func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		must(node.Apply(t.Context(), cluster.Set(x, 1), cluster.Expire(x, time.Hour)))
		c.Advance(time.Second)
		postdate(t, store)
		must(node.Apply(t.Context(), cluster.Persist(x))) // the revision stays
		c.Advance(5 * time.Minute)
		_, _, err := archive.Load(t.Context(), func(r io.Reader, _ int64) error {
			if b := must(cluster.ReadBackup(r)); len(b.Temporary()) > 0 || len(revisions(t, store)) != 2 {
				t.Errorf("a restore would make %v temporary, and the store has revisions %v", b.Temporary(), revisions(t, store))
			}
			return nil
		})
		check(t, err)

		store.set(truncatesUploads)
		set(t, node, x, 2)
		c.Advance(10 * time.Minute)
		for _, id := range c.IDs() {
			if s := c.Node(id).Status().Backup; s.Age < 10*time.Minute || s.Age > 12*time.Minute {
				t.Errorf("%s reports %+v after 10 minutes of failures", id, s)
			}
		}
	}, backingUp(archive))
}

// deniedStore refuses to delete the objects of revision 2.
type deniedStore struct{ *faultyStore }

func (s deniedStore) Delete(ctx context.Context, name string) error {
	if strings.Contains(name, "-r2-") {
		return os.ErrPermission
	}
	return s.faultyStore.Delete(ctx, name)
}

func TestUndeletableBackupDoesNotStopTheRetention(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	archive := &backup.Archive{Store: deniedStore{store}, Recent: 1, Daily: -1}
	var latest backup.Entry
	for revision := range uint64(4) {
		latest = must(save(t, archive, revision+1, "text"))
	}
	if err := archive.Prune(t.Context(), latest); !errors.Is(err, os.ErrPermission) {
		t.Errorf("got %v", err)
	}
	wantRevisions(t, store, 4, 2)
}

// badSector fails to read an object NAME if the file .bad-NAME exists.
type badSector struct{ *faultyStore }

func (s badSector) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if _, err := os.Stat(s.path(".bad-" + name)); err == nil {
		return nil, errors.New("input/output error")
	}
	return s.faultyStore.Get(ctx, name)
}

func TestUnreadableBackupOfAnIdleClusterIsReplaced(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		set(t, c.Node("a"), x, 1)
		c.Advance(time.Second)
		check(t, os.WriteFile(store.path(".bad-"+c.Node("a").Status().Backup.Name), nil, 0o600))
		c.Advance(5 * time.Minute)
		wantRevisions(t, store, 1, 1)
	}, backingUp(&backup.Archive{Store: badSector{store}}))
}

func TestRestoredClusterDoesNotClaimThatItWasEmptyBefore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		archive := &backup.Archive{Store: newStore(t)}
		config := cluster.BackupConfig{To: archive, RestoreFrom: archive}
		lost := loseCluster(t, config, "saved")
		before := time.Now().Add(-time.Second)
		c := bootstrap(t, config)
		wantRestored(t, c.nodes, "saved", lost)
		if revision, err := c.nodes[0].RevisionAt(t.Context(), before); !errors.Is(err, cluster.ErrCompacted) {
			t.Errorf("a revert to a time of the lost cluster would go to revision %d: %v", revision, err)
		}
		if _, err := c.nodes[0].Revert(t.Context(), x, lost); !errors.Is(err, cluster.ErrCompacted) {
			t.Errorf("a revert to a revision of the lost cluster: %v", err)
		}
		if revision, err := c.nodes[0].RevisionAt(t.Context(), time.Now()); revision <= lost {
			t.Errorf("now is revision %d: %v", revision, err)
		}
	})
}

func TestMirrorServesNothingBeforeTheRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		archive := &backup.Archive{Store: store}
		lost := loseCluster(t, cluster.BackupConfig{To: archive}, "saved")
		store.set(unreachable)
		c := bootstrap(t, cluster.BackupConfig{RestoreFrom: archive})
		open := func() (*cluster.Node, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return cluster.Open(ctx, cluster.Config{ID: "m", Mirror: true, MirrorToken: mirrorToken, Join: []string{c.Peers[0].Address}, Network: c.Net.Host("m")})
		}
		if mirror, err := open(); err == nil {
			t.Errorf("the mirror is ready at revision %d", mirror.Tree().Revision())
			mirror.Close()
		} else if !strings.Contains(err.Error(), "yet to restore") {
			t.Error(err)
		}
		store.set(healthy)
		mirror := must(open())
		defer mirror.Close()
		wantRestored(t, append(c.nodes, mirror), "saved", lost)
	})
}

func TestFullClusterIsBackedUpAndRestored(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	archive := &backup.Archive{Store: store}
	tune := func(cfg *cluster.Config) {
		cfg.MemoryBudget, cfg.Backups = 16<<20, cluster.BackupConfig{To: archive, RestoreFrom: archive, Every: time.Minute}
	}
	var want *tree.Tree
	clustertest.Run(t, tier.Pick(1, 3), func(t *testing.T, c *clustertest.Cluster) {
		for i, size := 0, 64<<10; size > 0; i++ {
			if _, err := c.Node("a").Put(t.Context(), x.Child(fmt.Sprint(i)), strings.Repeat("x", size)); errors.Is(err, cluster.ErrQuota) {
				size /= 4
			} else {
				check(t, err)
			}
		}
		c.Advance(2 * time.Minute)
		want = c.Converged()
	}, tune)
	clustertest.Run(t, tier.Pick(1, 3), func(t *testing.T, c *clustertest.Cluster) {
		c.Advance(time.Minute)
		got := c.Converged()
		if !got.Root().Value().Equal(want.Root().Value()) || revisions(t, store)[0] != got.Revision() || got.Revision() <= want.Revision() {
			t.Errorf("restored %d of %d items at revision %d, and the store has %v", got.Len(), want.Len(), got.Revision(), revisions(t, store))
		}
	}, tune)
}
