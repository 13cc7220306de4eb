package main

import (
	"errors"
	"os"
	"path/filepath"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
)

// storageFlag is a pflag.Value that selects the log storage.
type storageFlag struct{ chosen **cluster.Storage }

func (f storageFlag) String() string {
	if f.chosen == nil || *f.chosen == nil {
		return "bolt"
	}
	return "wal"
}

func (f storageFlag) Set(name string) error {
	switch name {
	case "bolt":
		*f.chosen = nil
	case "wal":
		*f.chosen = wal.Storage
	default:
		return errors.New("want bolt or wal")
	}
	return nil
}

func (storageFlag) Type() string { return "bolt|wal" }

// storageOf detects the log storage of an existing data directory. It returns nil for bbolt.
func storageOf(dir string) *cluster.Storage {
	if _, err := os.Stat(filepath.Join(dir, wal.Storage.Name)); err == nil {
		return wal.Storage
	}
	return nil
}
