package wal_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
)

func TestErasureOnAFullDiskCanBeRepeated(t *testing.T) {
	dir := t.TempDir()
	store := openStore(t, dir)
	add := func(index uint64, text string) error {
		return store.StoreLog(&raft.Log{Index: index, Term: 1, Data: []byte(text)})
	}
	erase := func() error { return datadir.EraseDeleted(store, func(part func() error) error { return part() }) }
	err := errors.Join(add(1, "removed"), add(2, "kept"), store.DeleteRange(1, 1), os.Symlink("/dev/full", filepath.Join(dir, "erasing.tmp")))
	if err != nil {
		t.Fatal(err)
	}
	err = erase()
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("erasing on a full disk: %v, want ENOSPC", err)
	}
	err = errors.Join(add(3, "kept"), erase(), add(4, "kept"), store.Close())
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range content(t, dir) {
		if strings.Contains(text, "removed") {
			t.Errorf("%s still has the deleted entry", name)
		}
	}
	store = openStore(t, dir)
	defer store.Close()
	for index := uint64(2); index <= 4; index++ {
		var entry raft.Log
		err = store.GetLog(index, &entry)
		if err != nil || string(entry.Data) != "kept" {
			t.Errorf("entry %d is %q, error %v", index, entry.Data, err)
		}
	}
}
