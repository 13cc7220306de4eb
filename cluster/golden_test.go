package cluster_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
)

var newGolden = flag.String("golden", "", "add the data folders of this build to testdata/folders, under this `name`")

// TestFoldersOfEarlierBuildsAreOpened holds the formats of a data folder: identity, log, term
// and vote, snapshots. Each has a write in a snapshot and one in the log alone. They are never
// written again: a new format adds its own.
func TestFoldersOfEarlierBuildsAreOpened(t *testing.T) {
	for name, storage := range map[string]*cluster.Storage{"bolt": nil, "wal": wal.Storage} {
		if *newGolden != "" {
			packFolder(t, storage, "testdata/folders/"+name+"-"+*newGolden+".zip")
		}
		files, _ := filepath.Glob("testdata/folders/" + name + "-*.zip")
		if len(files) == 0 {
			t.Errorf("there is no folder of %s", name)
		}
		for _, file := range files {
			node := openFolder(t, storage, unpackFolder(t, file))
			const want = `{"log":2,"snapshot":1}`
			if got, s := node.Tree().Root().Value().String(), node.Status(); got != want || s.SnapshotIndex == 0 || s.Term < 3 {
				t.Errorf("%s has %s, want %s, a snapshot and a new term: %+v", file, got, want, s)
			}
		}
	}
}

func openFolder(t *testing.T, storage *cluster.Storage, dir string) *cluster.Node {
	t.Helper()
	return openReal(t, 1, func(cfg *cluster.Config) { cfg.Dir, cfg.Storage = dir, storage })[0]
}

func packFolder(t *testing.T, storage *cluster.Storage, file string) {
	dir, ctx := t.TempDir(), within(t, time.Minute)
	node := openFolder(t, storage, dir)
	set := func(key string, value int) error {
		_, err := node.Set(ctx, path(key), value)
		return err
	}
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	if err := errors.Join(set("snapshot", 1), node.TakeSnapshot(), set("log", 2), node.Close(),
		archive.AddFS(os.DirFS(dir)), archive.Close(), os.WriteFile(file, packed.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func unpackFolder(t *testing.T, file string) (dir string) {
	archive, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	dir = t.TempDir()
	if err := os.CopyFS(dir, archive); err != nil {
		t.Fatal(err)
	}
	return dir
}
