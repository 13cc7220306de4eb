// Package files saves and restores the data directories of stopped nodes, for faults that damage
// them. Its writes are synced, so that a restored directory survives a power cut as the original
// would have. It holds everything in memory, and does not preserve empty directories, links or
// modes.
package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Contents maps the slash-separated paths of a directory's files to their content.
type Contents map[string][]byte

// Read reads all files under dir.
func Read(dir string) (Contents, error) {
	contents := Contents{}
	root := os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		contents[name], err = fs.ReadFile(root, name)
		return err
	})
	return contents, err
}

// Restore writes and syncs all files under dir, creating directories as needed. It does not remove
// other files.
func (c Contents) Restore(dir string) error {
	dirs := map[string]bool{filepath.Dir(dir): true, dir: true}
	for name, content := range c {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := errors.Join(os.WriteFile(path, content, 0o600), Flush(path)); err != nil {
			return err
		}
		for parent := filepath.Dir(path); parent != dir; parent = filepath.Dir(parent) {
			dirs[parent] = true
		}
	}
	var problems []error
	for dir := range dirs {
		problems = append(problems, Flush(dir))
	}
	return errors.Join(problems...)
}

// Write writes a file, and syncs it and its directory.
func Write(path string, content []byte) error {
	if err := os.WriteFile(path, content, 0o600); err != nil {
		return err
	}
	return errors.Join(Flush(path), Flush(filepath.Dir(path)))
}

// Flush syncs a file or directory.
func Flush(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// InHistory reports whether a name in a data directory is the history of changes or one of its
// files. A node must run with any damage to those.
func InHistory(name string) bool { return name == "history" || strings.HasPrefix(name, "history/") }
