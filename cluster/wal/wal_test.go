//go:build !windows

package wal_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// openNode opens a single-node cluster in the data directory dir.
func openNode(t *testing.T, dir string, storage *cluster.Storage) (*cluster.Node, error) {
	t.Helper()
	node, err := cluster.Open(t.Context(), cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
		Dir: dir, Network: memnet.New().Host("a"), Storage: storage,
	})
	if err == nil {
		t.Cleanup(func() { node.Close() })
	}
	return node, err
}

func TestWritesSurviveRestarts(t *testing.T) {
	dir := t.TempDir()
	for run := range 3 {
		node, err := openNode(t, dir, wal.Storage)
		if err != nil {
			t.Fatal(err)
		}
		if err := node.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		if revision := node.Tree().Revision(); revision != uint64(run*20) {
			t.Errorf("start %d finds revision %d", run, revision)
		}
		for i := range 20 {
			if _, err := node.Set(t.Context(), tree.Path{"runs", fmt.Sprint(run)}, i); err != nil {
				t.Fatal(err)
			}
		}
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLogIsLockedAgainstASecondProcess(t *testing.T) {
	tier.Long(t)
	dir := t.TempDir()
	if _, err := openNode(t, dir, wal.Storage); err != nil {
		t.Fatal(err)
	}
	if _, err := openNode(t, dir, wal.Storage); !errors.Is(err, cluster.ErrInUse) {
		t.Errorf("a second node opens with %v", err)
	}
}

func TestDataDirKeepsItsStorageType(t *testing.T) {
	kinds := []*cluster.Storage{wal.Storage, nil}
	for i, made := range kinds {
		dir := t.TempDir()
		node, err := openNode(t, dir, made)
		if err != nil {
			t.Fatal(err)
		}
		node.Close()
		if _, err := openNode(t, dir, kinds[1-i]); !errors.Is(err, cluster.ErrCorrupt) {
			t.Errorf("the other kind opens with %v", err)
		}
		if _, err := openNode(t, dir, made); err != nil {
			t.Errorf("after that the right kind opens with %v", err)
		}
	}
}

// TestMemberWithoutItsLogOrIdentityDoesNotStart guards against a member voting twice in a term.
func TestMemberWithoutItsLogOrIdentityDoesNotStart(t *testing.T) {
	for _, lost := range []string{"identity.json", "raft.wal", "raft.wal/*"} {
		dir := t.TempDir()
		node, err := openNode(t, dir, wal.Storage)
		if err != nil {
			t.Fatal(err)
		}
		node.Close()
		files, err := filepath.Glob(filepath.Join(dir, lost))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %q, error %v", lost, files, err)
		}
		for _, file := range files {
			if err := os.RemoveAll(file); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // a rejected start must leave nothing that lets the next one succeed
			if _, err := openNode(t, dir, wal.Storage); !errors.Is(err, cluster.ErrCorrupt) {
				t.Errorf("without %s it starts with %v", lost, err)
			}
		}
	}
}

// TestStoppedMemberIsInspectedAndRecovered inspects a data directory without modifying it, and recovers a
// new cluster from it.
func TestStoppedMemberIsInspectedAndRecovered(t *testing.T) {
	tier.Long(t)
	cfg := cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}},
		Dir: filepath.Join(t.TempDir(), "a"), Storage: wal.Storage,
	}
	synctest.Test(t, func(t *testing.T) {
		network, nodes := memnet.New(), map[string]*cluster.Node{}
		for _, peer := range cfg.Peers {
			member := cfg
			member.ID, member.Network = peer.ID, network.Host(peer.ID)
			if peer.ID == "b" {
				member.Dir, member.Storage = t.TempDir(), nil // mix both storage types in one cluster
			}
			node, err := cluster.Open(t.Context(), member)
			if err != nil {
				t.Fatal(err)
			}
			defer node.Close()
			nodes[peer.ID] = node
		}
		if _, err := nodes["b"].Set(t.Context(), tree.Path{"x"}, 1); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes["a"].Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Inspect(cfg.Dir, wal.Storage, nil); !errors.Is(err, cluster.ErrInUse) {
			t.Errorf("the directory of a running member: %v", err)
		}
	})
	// Simulate a file left by a crash, which raft-wal deletes when it opens the log.
	if err := os.WriteFile(filepath.Join(cfg.Dir, "raft.wal", "00000000000000000001-00000000000000ff.wal"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	// The container image has no temporary directory.
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	before := content(t, cfg.Dir)
	entries := 0
	found, err := cluster.Inspect(cfg.Dir, wal.Storage, func(cluster.FolderEntry) { entries++ })
	if err != nil || len(found.Damage) > 0 || found.Term == 0 || entries < 3 || !hasX(found.Tree) {
		t.Errorf("%+v, %d entries, error %v", found, entries, err)
	}
	if after := content(t, cfg.Dir); !maps.Equal(before, after) {
		t.Error("the directory has changed")
	}
	cfg.Network = memnet.New().Host("a")
	if _, err := cluster.Recover(t.Context(), cfg, false); err != nil {
		t.Fatal(err)
	}
	node, err := openNode(t, cfg.Dir, wal.Storage)
	if err != nil {
		t.Fatal(err)
	}
	if state, err := node.Read(t.Context()); err != nil || !hasX(state) {
		t.Errorf("after the recovery: %v, error %v", state, err)
	}
}

// hasX reports whether x is 1.
func hasX(state *tree.Tree) bool {
	item, ok := state.Get(tree.Path{"x"})
	return ok && item.Value().Int() == 1
}

// content returns the contents of all files in dir.
func content(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		bytes, err := os.ReadFile(path)
		files[path] = string(bytes)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// TestInterruptedBootstrapIsRestarted also covers a member list that was corrected in between.
func TestInterruptedBootstrapIsRestarted(t *testing.T) {
	cfg := cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
		Dir: t.TempDir(), Network: memnet.New().Host("a"), Storage: wal.Storage,
	}
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	node.Close()
	file := filepath.Join(cfg.Dir, "identity.json")
	identity, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	unfinished := strings.Replace(string(identity), `"formed": true`, `"formed": false`, 1)
	if err := os.WriteFile(file, []byte(unfinished), 0o600); err != nil || unfinished == string(identity) {
		t.Fatalf("%v, %s", err, identity)
	}
	cfg.Peers = append(cfg.Peers, cluster.Peer{ID: "b", Address: "b:7000"})
	node, err = cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if members := node.Members(); len(members) != 2 {
		t.Errorf("the members are %+v", members)
	}
}

// TestAlteredEntryIsDetectedAtStartup includes an entry covered by a snapshot. Raft does not read that
// entry at startup, but could send it to a lagging follower.
func TestAlteredEntryIsDetectedAtStartup(t *testing.T) {
	tier.Long(t)
	cfg := cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
		Dir: t.TempDir(), Network: memnet.New().Host("a"), Storage: wal.Storage, SnapshotEntries: 10,
	}
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		for i := range 20 {
			if _, err := node.Set(t.Context(), tree.Path{"x"}, i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Hour)
	})
	if snapshots, err := filepath.Glob(filepath.Join(cfg.Dir, "snapshots", "*")); err != nil || len(snapshots) == 0 {
		t.Fatalf("there is no snapshot: %v", err)
	}
	alter(t, filepath.Join(cfg.Dir, "raft.wal"), 10)
	if _, err := cluster.Open(t.Context(), cfg); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("opened with %v", err)
	}
}

// alter modifies one log entry and stores the later ones again.
func alter(t *testing.T, dir string, index uint64) {
	t.Helper()
	store := openStore(t, dir)
	defer store.Close()
	last, err := store.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for i := index; i <= last; i++ {
		entry := new(raft.Log)
		if err := store.GetLog(i, entry); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, entry)
	}
	entries[0].Term++
	if err := errors.Join(store.DeleteRange(index, last), store.StoreLogs(entries)); err != nil {
		t.Fatal(err)
	}
}

func TestUnreadableMetaStoreStopsTheNodeNotTheProcess(t *testing.T) {
	dir := t.TempDir()
	node, err := openNode(t, dir, wal.Storage)
	if err != nil {
		t.Fatal(err)
	}
	list := filepath.Join(dir, wal.Storage.Name, "wal-meta.db")
	if err := errors.Join(node.WaitReady(t.Context()), os.Truncate(list, int64(2*os.Getpagesize()))); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < 20 && err == nil; i++ { // more than a segment
		_, err = node.Set(t.Context(), tree.Path{"large"}, strings.Repeat("x", tree.MaxValueBytes))
	}
	if node.Err() == nil {
		t.Errorf("the node is still running, and the last write has the error %v", err)
	}
}
