package datadir_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/tree"
)

// create creates non-empty files under dir.
func create(dir string, files ...string) (err error) {
	for _, file := range files {
		path := filepath.Join(dir, file)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("x"), 0o600))
	}
	return err
}

func TestClaimChecksTheStoredIdentity(t *testing.T) {
	type identity = datadir.Identity
	stored, wanted, log := datadir.NewIdentity("a", "test", []string{"a"}), datadir.NewIdentity("a", "test", []string{"a", "b"}), []string{datadir.BoltFile}
	for _, c := range []struct {
		name string
		// change is applied to the stored identity. If it is nil, there is none.
		change func(*identity)
		files  []string
		want   identity
		err    error
	}{
		{"empty", nil, nil, wanted, nil},
		{"unfinished first start", func(*identity) {}, log, wanted, nil},
		{"bootstrapped", func(i *identity) { i.Bootstrapped = true }, log, stored, nil},
		{"rejoins", func(i *identity) { i.Bootstrapped, i.Rejoins = true, true }, nil, stored, nil},
		{"log is lost", func(i *identity) { i.Bootstrapped = true }, nil, identity{}, datadir.ErrLogGone},
		{"identity is lost", nil, log, identity{}, tree.ErrCorrupt},
		{"other member", func(i *identity) { i.ID = "b" }, log, identity{}, errs.ErrWrongIdentity},
		{"other cluster", func(i *identity) { i.Cluster = "other" }, log, identity{}, errs.ErrWrongIdentity},
		{"removed", func(i *identity) { i.Removed = true }, log, identity{}, errs.ErrRemoved},
		{"newer format", func(i *identity) { i.Format++ }, log, identity{}, tree.ErrVersion},
		{"interrupted recovery", nil, []string{"recovered/x"}, identity{}, tree.ErrInvalid},
	} {
		dir := t.TempDir()
		err := create(dir, c.files...)
		if c.change != nil {
			err = errors.Join(err, datadir.NewIdentityStore(stored, dir, nil).Update(c.change))
		}
		if err != nil {
			t.Fatal(err)
		}
		got, err := datadir.Claim(dir, datadir.BoltFile, wanted)
		onDisk, _ := datadir.ReadIdentity(dir)
		if !errors.Is(err, c.err) || err == nil && (got.ClusterID != c.want.ClusterID || onDisk.ClusterID != got.ClusterID) {
			t.Errorf("%s: Claim = %+v, %v; on disk %+v", c.name, got, err, onDisk)
		}
	}
}

func TestReplaceResumesAfterAnInterruption(t *testing.T) {
	list := func(dir string) (names []string) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
		return names
	}
	for name, files := range map[string][]string{
		"building":       {"old1", "old2", "recovering/unfinished"},
		"built":          {"old1", "old2", "recovered/new1", "recovered/new2"},
		"moving the old": {"former.partial/old1", "old2", "recovered/new1", "recovered/new2"},
		"moving the new": {"former/old1", "former/old2", "new1", "recovered/new2"},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		former, err := "", create(dir, append(files, "lost+found/x")...)
		if err != nil {
			t.Fatal(err)
		}
		if datadir.Swapping(dir) {
			former, err = datadir.Swap(dir)
		} else {
			former, err = datadir.Replace(dir, func(empty string) error { return create(empty, "new1", "new2") })
		}
		if err != nil || !slices.Equal(list(dir), []string{"lost+found", "new1", "new2"}) || !slices.Equal(list(former), []string{"old1", "old2"}) {
			t.Errorf("interrupted while %s: the directory has %q, and %s has %q; error %v", name, list(dir), former, list(former), err)
		}
	}
}
