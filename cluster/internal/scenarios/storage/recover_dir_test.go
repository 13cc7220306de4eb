package storage

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func mustSucceed(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// mustHaveRecovered opens member a alone, and checks that it has the item x.
func mustHaveRecovered(v *testcluster.Virtual) {
	v.T.Helper()
	v.Peers = v.Peers[:1]
	now, err := v.Start("a").Read(testcluster.Within(v.T, time.Minute))
	mustSucceed(v.T, err)
	if _, ok := now.Get(tree.Path{"x"}); !ok || now.Revision() < 1<<32 {
		v.T.Errorf("revision %d has %v", now.Revision(), now.Root().Value())
	}
	v.Stop("a")
}

// A directory that is never renamed, and whose lost+found stays, may be a mount point.
func TestRecoveryLeavesTheDataDirectoryInPlace(t *testing.T) {
	t.Parallel()
	scenarios.SkipWithoutSymlinks(t)
	tune, dir := scenarios.OnDisk(t)
	volume := filepath.Join(t.TempDir(), "volume")
	mustSucceed(t, os.MkdirAll(filepath.Join(volume, "lost+found"), 0o700), os.Symlink(volume, dir("a")))
	before, err := os.Stat(volume)
	mustSucceed(t, err)
	testcluster.Run(t, 2, tune, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		scenarios.MustApply(t, v.Nodes["a"], cluster.Set(tree.Path{"x"}, 1))
		v.StopAll()

		snapshots, elsewhere := filepath.Join(volume, "snapshots"), filepath.Join(t.TempDir(), "snapshots")
		mustSucceed(t, os.Rename(snapshots, elsewhere), os.Symlink(elsewhere, snapshots))
		if _, err := cluster.Recover(ctx, v.ConfigOf("a"), false); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("with snapshots on another volume: %v", err)
		}
		mustSucceed(t, os.Remove(snapshots), os.Rename(elsewhere, snapshots))

		done, err := cluster.Recover(ctx, v.ConfigOf("a"), false)
		mustSucceed(t, err)
		after, err := os.Stat(dir("a"))
		_, lost := os.Stat(filepath.Join(volume, "lost+found"))
		former, formerErr := os.Stat(done.Former)
		beside, besideErr := os.Stat(volume + ".former")
		mustSucceed(t, err, lost, formerErr, besideErr)
		if !os.SameFile(before, after) || !os.SameFile(former, beside) {
			t.Errorf("the directory was replaced, or the old data is in %s", done.Former)
		}
		mustHaveRecovered(v)
	})
}

// The renames of a recovery are undone one by one, which gives the states after a crash.
func TestRecoveryResumesAfterEveryRename(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 2, tune, func(t *testing.T, v *testcluster.Virtual) {
		ctx, cfg := testcluster.Within(t, time.Hour), v.ConfigOf("a")
		scenarios.MustApply(t, v.Nodes["a"], cluster.Set(tree.Path{"x"}, 1))
		v.StopAll()
		_, err := cluster.Recover(ctx, cfg, false)
		mustSucceed(t, err)
		in := func(names ...string) string { return filepath.Join(dir("a"), filepath.Join(names...)) }
		var undo [][2]string
		fresh, err := os.ReadDir(in())
		old, oldErr := os.ReadDir(dir("a") + ".former")
		mustSucceed(t, err, oldErr)
		for _, entry := range fresh {
			undo = append(undo, [2]string{in(entry.Name()), in("recovered", entry.Name())})
		}
		undo = append(undo, [2]string{in("former"), in("former.partial")})
		for _, entry := range old {
			undo = append(undo, [2]string{in("former.partial", entry.Name()), in(entry.Name())})
		}
		want := contentsOf(t, dir("a"))
		for n := range len(undo) + 1 {
			mustSucceed(t, os.Rename(dir("a")+".former", in("former")), os.Mkdir(in("recovered"), 0o700))
			for _, rename := range undo[:n] {
				mustSucceed(t, os.Rename(rename[0], rename[1]))
			}
			if _, err := cluster.Open(ctx, cfg); !errors.Is(err, cluster.ErrInvalid) {
				t.Fatalf("%d renames before the end, Open returns %v", n, err)
			}
			done, err := cluster.Recover(ctx, cfg, false)
			if err != nil || done.Folder.Tree.Len() != 1 || len(done.Folder.Members) != 2 || !maps.Equal(contentsOf(t, dir("a")), want) {
				t.Fatalf("%d renames before the end, Recover returns %+v, %v", n, done, err)
			}
		}
		mustHaveRecovered(v)
	})
}
