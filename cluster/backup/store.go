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
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// Store is a flat set of named objects. Its methods must be safe for concurrent use, and return when
// their context is done. Their errors are logged and shown to clients, so they must contain no secrets.
//
// A store that buffers much of an upload should also have the method BufferBytes() int64. The node
// reserves that much memory during Put.
type Store interface {
	// Put reads content to its end and stores it durably. It fails if reading fails.
	Put(ctx context.Context, name string, content io.Reader) error
	// Get opens an object. The caller closes it.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns all objects in any order. It must fail, rather than return none, if the store
	// cannot be reached. An error that matches fs.ErrNotExist means that Put would create the store.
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

// Dir is a [Store] in a directory, which all members must share, for example over NFS. Put creates
// the directory with mode 0700. A missing directory is not an empty store, because it may be a volume
// that is not mounted.
type Dir string

// Put implements [Store]. The file gets its name once it is complete.
func (d Dir) Put(_ context.Context, name string, content io.Reader) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	path := filepath.Join(string(d), name)
	file, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = io.Copy(file, content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil || runtime.GOOS == "windows" {
		return err // Windows cannot sync a directory
	}
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Get implements [Store].
func (d Dir) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(d), name))
}

// List implements [Store]. It omits subdirectories.
func (d Dir) List(context.Context) ([]Object, error) {
	files, err := os.ReadDir(string(d))
	var objects []Object
	for _, file := range files {
		switch info, err := os.Stat(filepath.Join(string(d), file.Name())); {
		case errors.Is(err, fs.ErrNotExist): // just deleted
		case err != nil:
			return nil, err
		case !info.IsDir():
			objects = append(objects, Object{file.Name(), info.Size()})
		}
	}
	return objects, err
}

// Delete implements [Store].
func (d Dir) Delete(_ context.Context, name string) error {
	if err := os.Remove(filepath.Join(string(d), name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
