package nodes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/files"
)

// CanDamage returns nil, because files can be changed on every system.
func (c *Cluster) CanDamage() error { return nil }

// Files returns the sorted, slash-separated paths of the files in a node's data directory.
func (c *Cluster) Files(id string) ([]string, error) {
	n, err := c.node(id)
	if err != nil {
		return nil, err
	}
	var found files.Contents
	err = c.inMounts(func() (err error) {
		found, err = files.Read(n.dir)
		return err
	})
	return slices.Sorted(maps.Keys(found)), err
}

// Damage replaces the content of a stopped node's file with the result of change. If change is nil,
// it removes the file or directory. Until Repair, or until the node opens the directory anyway,
// each new process may exit with status 1, at once or when it encounters the damage. Damage to the
// history of changes allows no exit and is not repaired.
func (c *Cluster) Damage(id, name string, change func([]byte) []byte) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	s := &n.storage
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.inMounts(func() error {
		if s.originals == nil && !files.InHistory(name) {
			if s.originals, err = files.Read(n.dir); err != nil {
				return err
			}
			s.damaged.Store(true)
		}
		path := filepath.Join(n.dir, filepath.FromSlash(name))
		if change == nil {
			return os.RemoveAll(path)
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, change(content), 0o600)
	})
}

// Cut truncates all files of a running node to two pages. Through a memory map, that looks like a
// disk with read errors. It fails unless the node responds within 1 s.
func (c *Cluster) Cut(id string) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if opened, err := c.awaitResponse(ctx, n); !opened {
		return errors.Join(err, fmt.Errorf("node %s did not open its data directory", id))
	}
	return c.inMounts(func() error { return filepath.WalkDir(n.dir, truncate) })
}

// truncate truncates a file to two pages. It ignores files that have disappeared.
func truncate(path string, _ fs.DirEntry, _ error) error {
	left := int64(2 * os.Getpagesize())
	file, err := os.Stat(path)
	if err == nil && file.Mode().IsRegular() && file.Size() > left {
		err = os.Truncate(path, left)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Repair restores a stopped node's files to their state before the first Damage. It does nothing if
// the node has opened its data directory since.
func (c *Cluster) Repair(id string) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	s := &n.storage
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.originals == nil {
		return nil
	}
	err = c.inMounts(func() error {
		return errors.Join(os.RemoveAll(n.dir), s.originals.Restore(n.dir))
	})
	if err == nil {
		s.acceptLocked()
	}
	return err
}

// acceptLocked discards the originals, so that the damage stays.
func (s *storage) acceptLocked() {
	if s.originals != nil {
		s.originals = nil
		s.damaged.Store(false)
	}
}
