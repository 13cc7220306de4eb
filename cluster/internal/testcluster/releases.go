package testcluster

import (
	"archive/zip"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/fsm/protocol"
)

// OpenRelease is like cluster.Open, but simulates a release that supports feature levels up to known.
// Below protocol.MinLevel, such a node only replicates and reports its level.
func OpenRelease(ctx context.Context, cfg cluster.Config, known protocol.Level) (*cluster.Node, error) {
	node, err := testhook.OpenRelease(ctx, cfg, known)
	return node.(*cluster.Node), err
}

// RunUpgrade runs test on three nodes. Those named in earlier start with a release that
// supports only protocol.MinLevel.
func RunUpgrade(t *testing.T, earlier string, test func(t *testing.T, v *Virtual)) {
	Run(t, 0, nil, func(t *testing.T, v *Virtual) {
		v.startWith(earlier, protocol.MinLevel)
		test(t, v)
	})
}

// StartAt starts three nodes of a release that supports the given feature level.
func (v *Virtual) StartAt(level protocol.Level) {
	v.startWith("abc", level)
	v.MustBeAt(uint64(level))
}

// startWith starts three nodes. Those named in earlier support feature levels up to known.
func (v *Virtual) startWith(earlier string, known protocol.Level) {
	v.Peers, v.Releases = peerList(3), map[string]protocol.Level{}
	for _, id := range earlier {
		v.Releases[string(id)] = known
	}
	v.StartAll()
}

// Upgrade restarts a node with the current release.
func (v *Virtual) Upgrade(id string) {
	v.T.Helper()
	v.Stop(id)
	delete(v.Releases, id)
	v.Start(id)
	if err := v.Nodes[id].WaitReady(Within(v.T, time.Minute)); err != nil {
		v.T.Fatal(err)
	}
}

// MustBeAt checks that every node is at a feature level.
func (v *Virtual) MustBeAt(level uint64) {
	v.T.Helper()
	time.Sleep(10 * time.Second)
	for id, node := range v.Nodes {
		if got := node.Status().Level; got != level {
			v.T.Errorf("%s is at feature level %d, want %d", id, got, level)
		}
	}
}

// RunStored runs test on the stopped members a, b and c, whose data directories are in the archive
// cluster/testdata/levels/name.zip. The caller must be a package in cluster/internal/scenarios. tune may be nil.
func RunStored(t *testing.T, name string, tune func(*cluster.Config), test func(t *testing.T, v *Virtual)) {
	dir := Unzip(t, filepath.Join("../../../testdata/levels", name+".zip"))
	stored := func(cfg *cluster.Config) {
		cfg.Tune, cfg.Dir = nil, filepath.Join(dir, cfg.ID)
		if tune != nil {
			tune(cfg)
		}
	}
	Run(t, 0, stored, func(t *testing.T, v *Virtual) {
		v.Peers, v.Releases = peerList(3), map[string]protocol.Level{}
		time.Sleep(time.Hour) // the archives were recorded in the first minutes of virtual time
		test(t, v)
	})
}

// Unzip extracts an archive into a temporary directory.
func Unzip(t testing.TB, file string) (dir string) {
	t.Helper()
	archive, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	dir = t.TempDir()
	err = os.CopyFS(dir, archive)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
