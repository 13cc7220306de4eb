package wal_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// storages has both kinds of log, because this is the only package whose tests can open both.
var storages = map[string]*cluster.Storage{"bolt": nil, "wal": wal.Storage}

// stoppedMember returns the configuration of a stopped member that has a snapshot and a compacted log.
func stoppedMember(t *testing.T, storage *cluster.Storage) cluster.Config {
	t.Helper()
	cfg := cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
		Dir: t.TempDir(), Network: memnet.New().Host("a"), Storage: storage,
		SnapshotAge: time.Second, TrailingLogs: 1,
	}
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	for i := range 8 {
		if _, err := node.Set(t.Context(), tree.Path{"x"}, i); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Minute)
	node.Close()
	if found, err := cluster.Inspect(cfg.Dir, storage, nil); err != nil || len(found.Snapshots) == 0 || found.First <= 1 {
		t.Fatalf("want a snapshot and a compacted log, got %+v, error %v", found, err)
	}
	return cfg
}

// checkNotCorrupt inspects, recovers and opens an intact directory. Each call must succeed or fail
// with cause. It returns the number of failures.
func checkNotCorrupt(t *testing.T, cfg cluster.Config, fault any, cause error) (failures int) {
	t.Helper()
	found, inspectErr := cluster.Inspect(cfg.Dir, cfg.Storage, nil)
	if len(found.Damage) > 0 {
		t.Errorf("%v: Inspect reports damage: %v", fault, found.Damage)
	}
	renamed := cfg
	renamed.Cluster = "recovered"
	_, recoverErr := cluster.Recover(t.Context(), renamed, true)
	if errors.Is(recoverErr, cluster.ErrMajorityLives) { // the directory was read in full
		recoverErr = nil
	}
	node, openErr := cluster.Open(t.Context(), cfg)
	if openErr == nil {
		node.Close()
	}
	for call, err := range map[string]error{"Inspect": inspectErr, "Recover": recoverErr, "Open": openErr} {
		if err == nil {
			continue
		}
		failures++
		// Raft's snapshot store keeps only the text of some errors.
		if errors.Is(err, cluster.ErrCorrupt) || !strings.Contains(err.Error(), cause.Error()) {
			t.Errorf("%v: %s fails with %v, want %v", fault, call, err, cause)
		}
	}
	return failures
}

// TestInaccessibleFileIsNotCorruption makes each file inaccessible in turn. It uses a loop of symbolic
// links, because permissions do not restrict root.
func TestInaccessibleFileIsNotCorruption(t *testing.T) {
	tier.Long(t)
	for name, storage := range storages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				intact := stoppedMember(t, storage)
				for path := range content(t, intact.Dir) {
					cfg := intact
					cfg.Dir = t.TempDir()
					file := filepath.Join(cfg.Dir, path[len(intact.Dir):])
					if err := errors.Join(os.CopyFS(cfg.Dir, os.DirFS(intact.Dir)), os.Remove(file), os.Symlink(file, file)); err != nil {
						t.Fatal(err)
					}
					// A member needs no commit mark, so it only warns of an unreadable one.
					if checkNotCorrupt(t, cfg, file, syscall.ELOOP) == 0 && filepath.Base(file) != "commit.mark" {
						t.Errorf("%s: no call fails", file)
					}
				}
			})
		})
	}
}

// TestTooManyOpenFilesIsNotCorruption raises the limit on open files by one until all calls succeed.
func TestTooManyOpenFilesIsNotCorruption(t *testing.T) {
	tier.Long(t)
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	for name, storage := range storages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := stoppedMember(t, storage)
				defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual)
				for limit := uint64(0); !t.Failed(); limit++ {
					if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: usual.Max}); err != nil {
						t.Fatal(err)
					}
					if checkNotCorrupt(t, cfg, limit, syscall.EMFILE) == 0 {
						return
					}
				}
			})
		})
	}
}

func TestInspectReportsADamagedLogAsDamage(t *testing.T) {
	tier.Long(t)
	for name, damage := range map[string]func(string) error{
		"missing":   os.Remove,
		"empty":     func(path string) error { return os.Truncate(path, 0) },
		"truncated": func(path string) error { return os.Truncate(path, 100) },
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := stoppedMember(t, wal.Storage)
			if err := damage(filepath.Join(cfg.Dir, "raft.wal", "wal-meta.db")); err != nil {
				t.Fatal(err)
			}
			if found, err := cluster.Inspect(cfg.Dir, wal.Storage, nil); err != nil || !errors.Is(errors.Join(found.Damage...), cluster.ErrCorrupt) {
				t.Errorf("%s metadata: damage %v, error %v", name, found.Damage, err)
			}
		})
	}
}

func TestFailedReadOfABackupIsNotCorruption(t *testing.T) {
	var backup bytes.Buffer
	if _, err := (cluster.Backup{Cluster: "c", Tree: tree.New()}).WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	cause := &fs.PathError{Op: "read", Path: "backup", Err: syscall.ENOMEM}
	for at := range backup.Len() + 1 {
		_, err := cluster.ReadBackup(io.MultiReader(bytes.NewReader(backup.Bytes()[:at]), iotest.ErrReader(cause)))
		if !errors.Is(err, cause) || errors.Is(err, cluster.ErrCorrupt) {
			t.Errorf("failure at byte %d: %v", at, err)
		}
	}
}

// A crash can come between recording a new segment and creating its file.
func TestInspectDoesNotCreateAMissingLastSegment(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := stoppedMember(t, wal.Storage)
		segments, _ := filepath.Glob(filepath.Join(cfg.Dir, "raft.wal", "*.wal"))
		if err := os.Remove(segments[len(segments)-1]); err != nil {
			t.Fatal(err)
		}
		before := content(t, cfg.Dir)
		if found, err := cluster.Inspect(cfg.Dir, wal.Storage, nil); err != nil || len(found.Damage) > 0 {
			t.Errorf("damage %v, error %v", found.Damage, err)
		}
		if !maps.Equal(before, content(t, cfg.Dir)) {
			t.Error("the directory has changed")
		}
	})
}
