package journal

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// TestStoreWorksWithoutSpaceForAJournal uses /dev/full, which also refuses direct I/O.
func TestStoreWorksWithoutSpaceForAJournal(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	base, path := newBase(), t.TempDir()+"/journal"
	check(os.Symlink("/dev/full", path))
	store := must(Open(base, Options{Path: path, Bytes: testBytes, Log: hclog.NewNullLogger()}))
	want := makeEntries(1, 1, 1, 1, 1)
	for _, entry := range want {
		check(store.StoreLog(entry))
	}
	check(store.DeleteRange(1, 1))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || base.checkpoint != nil || !equal(readAll(base), want[1:]) {
		t.Errorf("journal: %v, checkpoint %x, base %s", err, base.checkpoint, describe(readAll(base)))
	}
	check(store.Close())
}
