package logfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"example.com/gstate/cluster/internal/storage/datadir"
)

// longLog creates a log file that once had 2,500 entries and keeps only the last ones.
func longLog(t *testing.T, from uint64) (path string, size int64) {
	t.Helper()
	path = filepath.Join(t.TempDir(), datadir.BoltFile)
	store := openBoltStore(t, path)
	storeConf(t, store)
	storeEntries(t, store, 1, 2500, func(uint64) int { return 1000 })
	if from > 1 {
		deleteEntries(t, store, 1, from-1)
	}
	if err := errors.Join(store.Sync(), store.Close()); err != nil {
		t.Fatal(err)
	}
	return path, sizeOf(t, path)
}

func sizeOf(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

func TestShrinkLogFreesDiskSpace(t *testing.T) {
	path, size := longLog(t, 2401)
	unlock, err := shrinkLog(path, size)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if now := sizeOf(t, path); now > size/4 {
		t.Errorf("of %d bytes %d are left for a twenty-fifth of the entries", size, now)
	}
	if err := checkLog(path, 2400); err != nil {
		t.Error(err)
	}
	store := openBoltStore(t, path)
	var entry raft.Log
	if first, _ := store.FirstIndex(); first != 2401 || store.GetLog(2500, &entry) != nil || VerifyEntry(2500, &entry) != nil {
		t.Errorf("the log begins with entry %d, and the last is %+v", first, entry)
	}
	if term, err := store.Get([]byte("CurrentTerm")); err != nil || len(term) == 0 {
		t.Errorf("the term is %q, error %v", term, err)
	}
}

func TestSmallLogShrinksOnlyOnANearlyFullVolume(t *testing.T) {
	path, size := longLog(t, 2401)
	for _, c := range []struct {
		free           uint64
		known, shrinks bool
	}{{1 << 30, true, false}, {0, false, false}, {30 << 20, true, true}} {
		unlock, err := shrinkLog(path, shrinkFrom(c.free, c.known))
		if err := errors.Join(err, unlock()); err != nil {
			t.Fatal(err)
		}
		if now := sizeOf(t, path); (now < size) != c.shrinks {
			t.Errorf("%+v: of %d bytes %d are left", c, size, now)
		}
	}
}

func TestLogKeepsItsSize(t *testing.T) {
	for name, test := range map[string]struct {
		first uint64
		from  int64
	}{
		"that is used":  {1, 0},
		"that is small": {2401, 1 << 30},
	} {
		t.Run(name, func(t *testing.T) {
			path, size := longLog(t, test.first)
			unlock, err := shrinkLog(path, test.from)
			if err != nil {
				t.Fatal(err)
			}
			defer unlock()
			if now := sizeOf(t, path); now != size {
				t.Errorf("of %d bytes %d are left", size, now)
			}
		})
	}
}

// TestLogThatCannotBeCopiedIsUsedAsItIs makes the copy fail, as on a full disk.
func TestLogThatCannotBeCopiedIsUsedAsItIs(t *testing.T) {
	path, size := longLog(t, 2401)
	if err := os.MkdirAll(filepath.Join(path+".dense", "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	unlock, err := shrinkLog(path, 0)
	if err == nil {
		t.Error("no error")
	}
	defer unlock()
	if now := sizeOf(t, path); now != size {
		t.Errorf("of %d bytes %d are left", size, now)
	}
	openBoltStore(t, path)
}

// TestReplacedLogFileStaysLocked uses a hard link to the old file to simulate a
// process that has already opened it.
func TestReplacedLogFileStaysLocked(t *testing.T) {
	if datadir.OpenFilesArePinned {
		t.Skip("an open file cannot be replaced")
	}
	path, _ := longLog(t, 2401)
	former := path + ".found"
	if err := os.Link(path, former); err != nil {
		t.Fatal(err)
	}
	unlock, err := shrinkLog(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	if sizeOf(t, former) != 0 {
		t.Error("the old log still uses disk space")
	}
	options := boltOptions(false)
	options.Timeout = 1 // fail immediately
	if _, err := bbolt.Open(former, 0o600, options); !errors.Is(err, berrors.ErrTimeout) {
		t.Errorf("the former log opens with %v", err)
	}
	if err := unlock(); err != nil {
		t.Error(err)
	}
}
