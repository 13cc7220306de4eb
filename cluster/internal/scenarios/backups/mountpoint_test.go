package backups

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/testkit/tier"
)

// mountPoint is an empty directory until a volume is mounted on it.
type mountPoint struct {
	backup.Dir
	volume atomic.Pointer[faultyStore]
}

func newMountPoint(t *testing.T) *mountPoint { return &mountPoint{Dir: backup.Dir(t.TempDir())} }

func (m *mountPoint) current() backup.Store {
	if volume := m.volume.Load(); volume != nil {
		return volume
	}
	return m.Dir
}

func (m *mountPoint) Put(ctx context.Context, name string, content io.Reader) error {
	return m.current().Put(ctx, name, content)
}

func (m *mountPoint) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return m.current().Get(ctx, name)
}

func (m *mountPoint) List(ctx context.Context) ([]backup.Object, error) { return m.current().List(ctx) }

func (m *mountPoint) Delete(ctx context.Context, name string) error {
	return m.current().Delete(ctx, name)
}

// slowStore delays downloads, so that a client's write arrives before the restore.
type slowStore struct{ *faultyStore }

func (s slowStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	select {
	case <-time.After(20 * time.Second):
	case <-ctx.Done():
	}
	return s.faultyStore.Get(ctx, name)
}

func TestMembersWithAnEmptyMountPointWaitForTheRestore(t *testing.T) {
	t.Parallel()
	// Bit i of unmounted is set if member i has an empty mount point.
	for _, unmounted := range tier.Pick([]int{0b001, 0b011}, []int{1, 2, 3, 4, 5, 6}) {
		t.Run(fmt.Sprintf("%03b", unmounted), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := newStore(t)
				lost := loseCluster(t, restoringFrom(store), "saved")
				var configs []cluster.BackupConfig
				for i := range 3 {
					if configs = append(configs, restoringFrom(slowStore{store})); unmounted>>i&1 == 1 {
						configs[i] = restoringFrom(newMountPoint(t))
					}
				}
				c := bootstrap(t, configs...)
				time.Sleep(5 * time.Second)
				for i, node := range c.nodes {
					if unmounted>>i&1 == 1 {
						wantWaitingAsLeader(t, node, "it sees the backup "+string(store.Dir))
					}
				}
				wantRestored(t, c.nodes, "saved", lost)
			})
		})
	}
}

func TestClusterWhoseMembersAllHaveEmptyMountPointsWaitsForTheVolume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t)
		lost := loseCluster(t, restoringFrom(store), "saved")
		mounts := []*mountPoint{newMountPoint(t), newMountPoint(t), newMountPoint(t)}
		c := bootstrap(t, restoringFrom(mounts[0]), restoringFrom(mounts[1]), restoringFrom(mounts[2]))
		wantWaiting(t, c, "mount the same volume on every member")
		mounts[1].volume.Store(store)
		wantRestored(t, c.nodes, "saved", lost)
		time.Sleep(time.Second) // ends an attempt in progress
		if left := must(os.ReadDir(string(mounts[0].Dir))); len(left) > 0 {
			t.Errorf("the mount point holds %v", left)
		}
	})
}

func TestMemberThatIsDownOrCannotReadTheStorePreventsAnEmptyStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		shared, hidden := newStore(t), newStore(t)
		hidden.set(unreachable)
		c := bootstrap(t, restoringFrom(shared), restoringFrom(shared), restoringFrom(hidden))
		time.Sleep(5 * time.Second)
		wantWaitingAsLeader(t, c.nodes[0], "member c does not: listing the store: connection refused")
		c.nodes[2].Close()
		c.nodes = c.nodes[:2]
		time.Sleep(20 * time.Second)
		wantWaiting(t, c, "member c does not respond")
		must(c.nodes[0].Restore(t.Context(), cluster.Backup{Tree: c.nodes[0].Tree()}, nil)) // the way out
		set(t, c.nodes[1], x, 1)
	})
}

func TestAllMembersStartSoonAfterTheLastOneMountsAnEmptyVolume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, late := newStore(t), newMountPoint(t)
		c := bootstrap(t, restoringFrom(store), restoringFrom(store), restoringFrom(late))
		wantWaiting(t, c, "mount the same volume on every member")
		late.volume.Store(store)
		check(t, c.nodes[2].WaitReady(t.Context()))
		time.Sleep(100 * time.Millisecond)
		for _, node := range c.nodes {
			check(t, node.Status().NotReady)
		}
	})
}

// readOnlyDir is a directory to which the node's user cannot write, as is usual for a mount point.
type readOnlyDir struct{ backup.Dir }

func (readOnlyDir) Put(context.Context, string, io.Reader) error { return syscall.EACCES }

func TestOnlyADirectoryMustBeWritableForAnEmptyStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := readOnlyDir{backup.Dir(t.TempDir())}
		c := bootstrap(t, restoringFrom(dir))
		wantWaiting(t, c, "cannot test whether they share the directory: writing a probe file")
		c.StopAll()
		bucket := struct{ backup.Store }{dir}
		for _, configs := range [][]cluster.BackupConfig{{restoringFrom(bucket)}, {restoringFrom(dir), {}, {}}} {
			c = bootstrap(t, configs...)
			time.Sleep(5 * time.Second)
			check(t, c.nodes[0].Status().NotReady)
			c.StopAll()
		}
	})
}
