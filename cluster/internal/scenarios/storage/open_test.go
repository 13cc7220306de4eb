package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// soleMemberPeers returns the configuration of a single-member cluster on real files.
func soleMemberPeers(t *testing.T) cluster.Config {
	return cluster.Config{
		ID:               "a",
		Peers:            []cluster.Peer{{ID: "a", Address: scenarios.FreeAddress(t)}},
		Dir:              t.TempDir(),
		HeartbeatTimeout: 50 * time.Millisecond,
		ElectionTimeout:  50 * time.Millisecond,
	}
}

func open(t *testing.T, cfg cluster.Config) *cluster.Node {
	t.Helper()
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

// historyFixture opens a node, writes n items and closes it.
func historyFixture(t *testing.T, cfg cluster.Config, n int) {
	t.Helper()
	node := open(t, cfg)
	for i := range n {
		if _, err := node.Set(testcluster.Within(t, 10*time.Second), tree.Path{"n"}, strings.Repeat("x", 100)+string(rune('a'+i%26))); err != nil {
			t.Fatal(err)
		}
	}
	node.Close()
}

func TestConfigurationErrorsAreAllReportedAtOnce(t *testing.T) {
	cfg := cluster.Config{
		ID: "d",
		Peers: []cluster.Peer{
			{ID: "a", Address: "127.0.0.1:7001"},
			{ID: "a", Address: "localhost"},
			{ID: "b", Address: "0.0.0.0:7002"},
			{ID: "c", Address: "127.0.0.1:7001"},
			{ID: "", Address: ":7003"},
		},
		HeartbeatTimeout: time.Millisecond,
		ElectionTimeout:  time.Microsecond,
	}
	_, err := cluster.Open(t.Context(), cfg)
	if !errors.Is(err, cluster.ErrInvalid) {
		t.Fatalf("%v, want ErrInvalid", err)
	}
	for _, part := range []string{`"d" is not in Peers`, `"a" is listed twice`, `peers "a" and "c" have the same address`, `"localhost" is not host:port`, `"0.0.0.0:7002" has no host`, `peer id ""`, "Dir is required", "HeartbeatTimeout is 1ms", "ElectionTimeout 1µs"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error does not say %q:\n%v", part, err)
		}
	}
}

func TestOpenIsTheSameCallAtEveryStart(t *testing.T) {
	cfg := soleMemberPeers(t)
	var last uint64
	for i := range 3 {
		node := open(t, cfg)
		if err := node.WaitReady(testcluster.Within(t, 10*time.Second)); err != nil {
			t.Fatal(err)
		}
		if got := node.Tree().Revision(); got != last {
			t.Errorf("start %d: revision %d, and %d was written", i, got, last)
		}
		revision, err := node.Set(testcluster.Within(t, 10*time.Second), tree.Path{"starts"}, i)
		if err != nil {
			t.Fatal(err)
		}
		last = revision
		if err := node.Shutdown(testcluster.Within(t, 10*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	cases := map[string]struct {
		spoil func(t *testing.T, cfg *cluster.Config)
		want  error
		text  string
	}{
		"a directory in use": {func(t *testing.T, cfg *cluster.Config) {
			open(t, *cfg)
			cfg.Peers = []cluster.Peer{{ID: "a", Address: scenarios.FreeAddress(t)}}
		}, cluster.ErrInUse, ""},
		"an address in use": {func(t *testing.T, cfg *cluster.Config) {
			open(t, *cfg)
			cfg.Dir = t.TempDir()
		}, cluster.ErrAddressInUse, ""},
		"the directory of another member": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			cfg.ID, cfg.Peers[0].ID = "b", "b"
		}, cluster.ErrWrongIdentity, `member "a"`},
		"the directory of another cluster": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			cfg.Cluster = "another"
		}, cluster.ErrWrongIdentity, `"another"`},
		"a log without its identity": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			remove(t, cfg.Dir, "identity.json")
		}, cluster.ErrCorrupt, "identity.json"},
		"a damaged identity": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			overwrite(t, filepath.Join(cfg.Dir, "identity.json"), 0, "garbage")
		}, cluster.ErrCorrupt, "identity.json"},
		"an identity with another cluster's id": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			file := filepath.Join(cfg.Dir, "identity.json")
			content, _ := os.ReadFile(file)
			overwrite(t, file, 0, strings.Replace(string(content), `"cluster_id": "gstate/`, `"cluster_id": "gstatf/`, 1))
		}, cluster.ErrCorrupt, "cluster_id"},
		"a directory of a later release": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			file := filepath.Join(cfg.Dir, "identity.json")
			content, _ := os.ReadFile(file)
			overwrite(t, file, 0, strings.Replace(string(content), `"format": 1`, `"format": 9`, 1))
		}, cluster.ErrVersion, "format 9"},
		"a truncated log": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 200)
			truncate(t, filepath.Join(cfg.Dir, "raft.db"), 4) // the second half of the file may be unused
		}, cluster.ErrCorrupt, "raft.db"},
		"a log that is none": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			overwrite(t, filepath.Join(cfg.Dir, "raft.db"), 0, strings.Repeat("garbage ", 4096))
		}, cluster.ErrCorrupt, "raft.db"},
		"a log that has become empty": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			truncate(t, filepath.Join(cfg.Dir, "raft.db"), 1<<40)
		}, cluster.ErrCorrupt, "log is missing"},
		"a log that is missing": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 1)
			remove(t, cfg.Dir, "raft.db")
		}, cluster.ErrCorrupt, "log is missing"},
		"an entry with a flipped bit": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 3)
			flip(t, filepath.Join(cfg.Dir, "raft.db"), "xxxxxxxxxxxxxxxx")
		}, cluster.ErrCorrupt, "checksum"},
		"a log whose first entries are missing": {func(t *testing.T, cfg *cluster.Config) {
			historyFixture(t, *cfg, 3)
			forget(t, filepath.Join(cfg.Dir, "raft.db"), 1, 2)
		}, cluster.ErrCorrupt, "starts at entry 3"},
		"only damaged snapshots": {func(t *testing.T, cfg *cluster.Config) {
			snapshotted(t, *cfg)
			spoilSnapshots(t, *cfg, func(file string) { flip(t, file, "xxxxxxxxxxxxxxxx") })
		}, cluster.ErrCorrupt, "snapshot"},
		"only truncated snapshots": {func(t *testing.T, cfg *cluster.Config) {
			snapshotted(t, *cfg)
			spoilSnapshots(t, *cfg, func(file string) { truncate(t, file, 2) })
		}, cluster.ErrCorrupt, "snapshot"},
		"a directory that cannot be made": {func(t *testing.T, cfg *cluster.Config) {
			file := filepath.Join(t.TempDir(), "file")
			overwrite(t, file, 0, "x")
			cfg.Dir = filepath.Join(file, "data")
		}, nil, syscall.ENOTDIR.Error()},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			cfg := soleMemberPeers(t)
			c.spoil(t, &cfg)
			node, err := cluster.Open(t.Context(), cfg)
			if err == nil {
				node.Close()
				t.Fatal("it was opened")
			}
			if c.want != nil && !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("%v, want %v with %q in it", err, c.want, c.text)
			}
			if messages, ok := diskFaults[name]; ok {
				scenarios.MustContain(t, err, messages)
			}
		})
	}
}

// snapshotted creates a data directory whose log starts after a snapshot.
func snapshotted(t *testing.T, cfg cluster.Config) {
	t.Helper()
	cfg.TrailingLogs = 1
	node := open(t, cfg)
	writeAndSnapshot(t, node)
	node.Close()
}

// writeAndSnapshot makes ten writes through node, and snapshots it without waiting for the periodic
// check of the thresholds.
func writeAndSnapshot(t *testing.T, node *cluster.Node) {
	t.Helper()
	for i := range 10 {
		if _, err := node.Set(testcluster.Within(t, 20*time.Second), tree.Path{"n"}, strings.Repeat("x", 100+i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := scenarios.Inside(node).TakeSnapshot(); err != nil {
		t.Fatal(err)
	}
}

func spoilSnapshots(t *testing.T, cfg cluster.Config, spoil func(file string)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(cfg.Dir, "snapshots", "*", "state.bin"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no snapshots: %v", err)
	}
	for _, file := range files {
		spoil(file)
	}
}

func remove(t *testing.T, dir, name string) {
	t.Helper()
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
}

func overwrite(t *testing.T, file string, at int64, content string) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte(content), at); err != nil {
		t.Fatal(err)
	}
}

// truncate cuts a file to 1/n of its size.
func truncate(t *testing.T, file string, n int64) {
	t.Helper()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(file, info.Size()/n); err != nil {
		t.Fatal(err)
	}
}

// flip flips one bit in every occurrence of text in the file.
func flip(t *testing.T, file, text string) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	damaged := strings.ReplaceAll(string(content), text, "y"+text[1:])
	if damaged == string(content) {
		t.Fatalf("%q is not in %s", text, file)
	}
	overwrite(t, file, 0, damaged)
}

// forget deletes entries from a log.
func forget(t *testing.T, file string, first, last uint64) {
	t.Helper()
	store, err := raftboltdb.NewBoltStore(file)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err := store.DeleteRange(first, last); err != nil {
		t.Fatal(err)
	}
}

func TestMembersOfAnotherClusterAreRefused(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		before := v.Nodes["a"].Status().Term
		// A node with a different peer list belongs to another cluster, even if it has the ID and
		// address of a real member.
		outsider := v.Follower()
		v.Stop(outsider)
		v.Disks[outsider] = nil
		peers := v.Peers
		v.Peers = append(v.Peers[:len(v.Peers):len(v.Peers)], cluster.Peer{ID: "x", Address: "x:7000"})
		v.Start(outsider)
		time.Sleep(time.Minute)
		if err := v.Nodes[outsider].WaitReady(testcluster.Within(t, time.Second)); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("the non-member: %v, want ErrNoLeader", err)
		}
		v.Peers = peers
		v.Stop(outsider)
		for id, node := range v.Nodes {
			if term := node.Status().Term; term != before {
				t.Errorf("%s went from term %d to %d", id, before, term)
			}
		}
	})
}

func TestStoreThatFailsStopsTheNodeAndNotTheProcess(t *testing.T) {
	disk := &scenarios.FailingDisk{InmemStore: raft.NewInmemStore(), Cause: errors.New("no space left on device")}
	testcluster.Run(t, 1, func(cfg *cluster.Config) {
		cfg.Tune = func(e *cluster.Engine) { e.Logs, e.Stable, e.Snapshots = disk, disk, raft.NewInmemSnapshotStore() }
	}, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		kept, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1)
		if err != nil {
			t.Fatal(err)
		}
		disk.Full.Store(true)
		_, err = node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 2)
		if err == nil {
			t.Error("a write was acknowledged that is not stored")
		}
		<-node.Done()
		if !errors.Is(node.Err(), disk.Cause) || node.Status().Role != cluster.RoleStopped {
			t.Errorf("the node is %v: %v", node.Status().Role, node.Err())
		}
		scenarios.MustContain(t, node.Err(), diskFaults["a full disk"])
		if item, ok := node.Tree().Get(tree.Path{"a"}); !ok || item.Modified() != kept {
			t.Error("a stopped node does not serve its last state")
		}
		if _, err := node.Set(context.Background(), tree.Path{"a"}, 3); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("a write on a stopped node: %v, want ErrClosed", err)
		}
	})
}

// TestLeaderWhoseDiskHangsIsReplaced checks that a leader with a hung disk is replaced. Raft alone
// would keep sending heartbeats, so no follower would start an election.
func TestLeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		old, other := v.Leader(), v.Follower()
		if _, err := v.Nodes[other].Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		hang := make(chan struct{})
		disks[old].Hang.Store(&hang)
		began := time.Now()
		if _, err := v.Nodes[other].Set(testcluster.Within(t, time.Hour), tree.Path{"a"}, 2); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("no write for %v", took)
		}
		select {
		case <-v.Nodes[old].Done():
			scenarios.MustContain(t, v.Nodes[old].Err(), diskFaults["a disk that hangs"])
		case <-time.After(time.Minute):
			t.Error("the node still runs after a minute")
		}
		close(hang) // lets Raft shut down
	})
}

// An election would not help, and needs more writes to those disks.
func TestLeaderStaysIfNoQuorumHasFasterDisks(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Leader(), v.Follower()
		v.Set(leader, 1)
		term, hang := v.Nodes[leader].Status().Term, make(chan struct{})
		disks[leader].Hang.Store(&hang)
		disks[follower].Hang.Store(&hang)
		time.AfterFunc(10*time.Second, func() { close(hang) })
		v.Set(leader, 2)
		if now := v.Nodes[leader].Status(); now.Term != term || now.Leader != leader {
			t.Errorf("%q leads in term %d, want %q in term %d", now.Leader, now.Term, leader, term)
		}
	})
}

func TestNodeThatCannotStoreItsTermStopsWithoutAPanic(t *testing.T) {
	disk := &scenarios.FailingDisk{InmemStore: raft.NewInmemStore(), Cause: errors.New("input/output error")}
	testcluster.Run(t, 1, func(cfg *cluster.Config) {
		cfg.Tune = func(e *cluster.Engine) { e.Logs, e.Stable, e.Snapshots = disk, disk, raft.NewInmemSnapshotStore() }
	}, func(t *testing.T, v *testcluster.Virtual) {
		disk.Full.Store(true) // before the first election
		<-v.Nodes["a"].Done()
		if !errors.Is(v.Nodes["a"].Err(), disk.Cause) {
			t.Errorf("stopped with %v", v.Nodes["a"].Err())
		}
		scenarios.MustContain(t, v.Nodes["a"].Err(), diskFaults["a failed flush"])
	})
}

// TestInterruptedBootstrapCompletesAtTheNextStart interrupts the bootstrap at each of its
// writes.
func TestInterruptedBootstrapCompletesAtTheNextStart(t *testing.T) {
	for writes := range 3 {
		disk := &scenarios.FailingDisk{InmemStore: raft.NewInmemStore(), Cause: errors.New("power cut"), Left: writes}
		cfg := cluster.Config{ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}, Tune: func(e *cluster.Engine) {
			e.Logs, e.Stable, e.Snapshots = disk, disk, raft.NewInmemSnapshotStore()
		}}
		disk.Full.Store(true)
		synctest.Test(t, func(t *testing.T) {
			cfg.Network = memnet.New().Host("a")
			node, err := cluster.Open(t.Context(), cfg)
			if err == nil {
				node.Close()
			}
			disk.Full.Store(false)
			cfg.Network = memnet.New().Host("a")
			node, err = cluster.Open(t.Context(), cfg)
			if err != nil {
				t.Fatalf("after %d writes: %v", writes, err)
			}
			defer node.Close()
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
				t.Errorf("after %d writes: %v", writes, err)
			}
		})
	}
}

func TestMemberThatVotedAndLostItsLogDoesNotBootstrap(t *testing.T) {
	cfg := soleMemberPeers(t)
	historyFixture(t, cfg, 3)
	forget(t, filepath.Join(cfg.Dir, "raft.db"), 1, 100)
	node, err := cluster.Open(t.Context(), cfg)
	if err == nil {
		node.Close()
	}
	if !errors.Is(err, cluster.ErrCorrupt) || !strings.Contains(err.Error(), "log is missing") {
		t.Errorf("%v, want ErrCorrupt", err)
	}
}

// TestListOfFreePagesIsNotWritten reads the freelist's page number from bbolt's meta pages. All
// ones means that no freelist is stored.
func TestListOfFreePagesIsNotWritten(t *testing.T) {
	const atFreelist = 16 + 16 + 16 // page header; magic, version, sizes; root bucket
	cfg := soleMemberPeers(t)
	historyFixture(t, cfg, 3)
	content, err := os.ReadFile(filepath.Join(cfg.Dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []int{0, os.Getpagesize()} {
		if got := binary.NativeEndian.Uint64(content[page+atFreelist:]); got != math.MaxUint64 {
			t.Errorf("the page at %d has the list at page %d", page, got)
		}
	}
}
