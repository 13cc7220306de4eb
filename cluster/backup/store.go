// Package backup keeps a cluster's automatic backups in a [Store]: it names, verifies, finds and
// deletes them. A service passes an [Archive] in cluster.Config.Backups:
//
//	archive := &backup.Archive{Store: backup.Dir("/mnt/backups")}
//	cfg.Backups = cluster.BackupConfig{To: archive, RestoreFrom: archive}
//
// Package backup/s3 has a store for S3-compatible storage, and package backup/agekeys encrypts
// backups. Only a program that imports them gets their dependencies.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"example.com/gstate/internal/fsync"
)

// Store is a flat set of named objects. Its methods must be safe for concurrent use, and return when
// their context is done. Their errors are logged and shown to clients, so they must contain no secrets.
//
// A store that buffers much of an upload should also have the method BufferBytes() int64. The node
// reserves that much memory during Put. With the method Locate(name string) string, errors give an
// object's full path or URL. A store that is part of a hierarchy should implement [Browser].
type Store interface {
	// Put reads content to its end and stores it durably. It fails if reading fails.
	Put(ctx context.Context, name string, content io.Reader) error
	// Get opens an object. The caller closes it.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns all objects in any order. It must fail, rather than return none, if the store
	// cannot be reached.
	List(ctx context.Context) ([]Object, error)
	// Delete removes an object. It succeeds if there is none.
	Delete(ctx context.Context, name string) error
}

// Object is an element of a [Store].
type Object struct {
	Name string
	// Size is in bytes.
	Size int64
}

// Dir is a [Store] in a directory, which all members must share, for example over NFS. The directory
// must exist: a missing one may be a volume that is not mounted, so it is neither empty nor created.
type Dir string

// Locate returns the path of an object.
func (d Dir) Locate(name string) string { return filepath.Join(string(d), name) }

// Put implements [Store]. The file gets its name once it is complete.
func (d Dir) Put(_ context.Context, name string, content io.Reader) error {
	path := d.Locate(name)
	file, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return explainWrite(d, err)
	}
	return fsync.Replace(path, file, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}

// explainWrite adds the remedy to a failure to create a file in d.
func explainWrite(d Dir, err error) error {
	if absolute, failed := filepath.Abs(string(d)); failed == nil {
		d = Dir(absolute)
	}
	switch {
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: mount the volume for writing; under systemd, add ReadWritePaths=%s to the unit", err, d)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: mount the volume, and let the node's user write to %s", err, d)
	}
	return err
}

// Get implements [Store].
func (d Dir) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.Locate(name))
}

// List implements [Store]. It omits subdirectories.
func (d Dir) List(context.Context) ([]Object, error) {
	files, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: mount its volume, or create the directory if this is the first start", err)
	}
	var objects []Object
	for _, file := range files {
		switch info, err := os.Stat(d.Locate(file.Name())); {
		case errors.Is(err, fs.ErrNotExist) && file.Type() == fs.ModeSymlink:
			objects = append(objects, Object{Name: file.Name()}) // its target may be on a missing volume
		case errors.Is(err, fs.ErrNotExist): // just deleted
		case err != nil:
			return nil, err
		case !info.IsDir():
			objects = append(objects, Object{file.Name(), info.Size()})
		}
	}
	return objects, err
}

// Browse implements [Browser].
func (d Dir) Browse(_ context.Context, dir string) ([]string, error) {
	store, err := filepath.Abs(string(d))
	if err != nil {
		return nil, err
	}
	path := filepath.Join(store, dir)
	if filepath.Base(dir) == ".." && path == filepath.Join(store, filepath.Dir(dir)) {
		return nil, fs.ErrNotExist // the parent of the root is the root
	}
	files, err := os.ReadDir(path)
	names := make([]string, len(files))
	for i, file := range files {
		if names[i] = file.Name(); file.IsDir() {
			names[i] += "/"
		}
	}
	return names, err
}

// Delete implements [Store].
func (d Dir) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.Locate(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
