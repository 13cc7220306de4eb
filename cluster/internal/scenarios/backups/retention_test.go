package backups

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/clustertest"
)

// appendOnlyStore refuses every deletion until mayDelete is set.
type appendOnlyStore struct {
	*faultyStore
	mayDelete atomic.Bool
}

func (s *appendOnlyStore) Delete(ctx context.Context, name string) error {
	if !s.mayDelete.Load() {
		return os.ErrPermission
	}
	return s.faultyStore.Delete(ctx, name)
}

func TestFailingRetentionIsReportedUntilItSucceeds(t *testing.T) {
	t.Parallel()
	store := &appendOnlyStore{faultyStore: newStore(t)}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		wantStatus := func(when string, failing bool) {
			t.Helper()
			for _, id := range append(c.Followers(), c.Leader()) {
				s := c.Node(id).Status().Backup
				if s.Problem != "" || (s.RetentionProblem != "") != failing || failing && !strings.Contains(s.RetentionProblem, "permission denied") {
					t.Errorf("%s, %s reports %+v", when, id, s)
				}
			}
		}
		set(t, c.Node(c.Leader()), x, 1)
		c.Advance(10 * time.Second)
		wantStatus("with nothing to delete", false)
		set(t, c.Node(c.Leader()), x, 2)
		c.Advance(time.Minute)
		wantRevisions(t, store.faultyStore, 2, 1)
		wantStatus("after the second backup", true)
		c.Kill(c.Leader())
		c.Advance(20 * time.Second)
		wantStatus("before the new leader's first attempt", true)
		store.mayDelete.Store(true)
		c.Advance(time.Minute)
		wantRevisions(t, store.faultyStore, 2)
		wantStatus("with the permission", false)
	}, backingUp(&backup.Archive{Store: store, Recent: 1, Daily: -1}))
}
