package world

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// CanDamage returns nil if the nodes have files.
func (f *Fleet) CanDamage() error { return f.SupportsDisk(nemesis.Disk{}) }

// Files returns the names of a node's files.
func (f *Fleet) Files(id string) ([]string, error) {
	found, err := files.Read(f.Dirs[id])
	return slices.Sorted(maps.Keys(found)), err
}

// Damage replaces the content of a stopped node's file with the result of change, or removes the
// file if change is nil. Until Repair the node may stop, unless the file belongs to the history.
func (f *Fleet) Damage(id, name string, change func([]byte) []byte) error {
	if f.original(id) == nil && !files.InHistory(name) {
		found, err := files.Read(f.Dirs[id])
		if err != nil {
			return err
		}
		f.keep(id, found)
	}
	path := filepath.Join(f.Dirs[id], filepath.FromSlash(name))
	if change == nil {
		return errors.Join(os.RemoveAll(path), files.Flush(filepath.Dir(path)))
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return files.Write(path, change(content))
}

// original returns a node's files from before they were damaged, or nil. keep records them.
func (f *Fleet) original(id string) files.Contents {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.originals[id]
}

func (f *Fleet) keep(id string, originals files.Contents) {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.originals[id] = originals
}

// Repair restores a stopped node's files, unless it has opened its directory with the damage.
func (f *Fleet) Repair(id string) error {
	originals := f.original(id)
	f.keep(id, nil)
	if originals == nil {
		return nil
	}
	return originals.Restore(f.Dirs[id])
}
