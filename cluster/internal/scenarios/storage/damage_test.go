package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/journal"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestMemberWhoseNewestSnapshotIsDamagedDoesNotStartFromAnOlderOne covers an installed snapshot,
// whose entries are not in the log. With an older snapshot the member would serve stale state and
// lack entries that it has acknowledged.
func TestMemberWhoseNewestSnapshotIsDamagedDoesNotStartFromAnOlderOne(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, file := range map[string]string{"state": "state.bin", "description": "meta.json"} {
		t.Run(name, func(t *testing.T) {
			cfg, newest := installed(t)
			files, err := filepath.Glob(filepath.Join(cfg.Dir, "snapshots", fmt.Sprintf("*-%d-*", newest), file))
			if err != nil || len(files) != 1 {
				t.Fatalf("snapshots %v, %v", files, err)
			}
			truncate(t, files[0], 2)
			_, err = cluster.Open(t.Context(), cfg)
			if !errors.Is(err, cluster.ErrCorrupt) {
				t.Errorf("error is %v, want ErrCorrupt", err)
			}
		})
	}
}

// installed returns the stopped third member of a cluster. It has a snapshot of its own and a newer
// one from the leader, without the entries in between.
func installed(t *testing.T) (cfg cluster.Config, newest uint64) {
	var configs []cluster.Config
	nodes := scenarios.OpenReal(t, 3, func(cfg *cluster.Config) {
		cfg.TrailingLogs = 1
		configs = append(configs, *cfg)
	})
	own := nodes[2]
	writeAndSnapshot(t, own)
	own.Close()
	missed := own.Status().AppliedIndex
	writeAndSnapshot(t, nodes[0])
	writeAndSnapshot(t, nodes[1])
	returned := open(t, configs[2])
	if _, err := returned.ReadAt(testcluster.Within(t, 20*time.Second), nodes[1].Tree().Revision()); err != nil {
		t.Fatal(err)
	}
	returned.Close() // the log records the snapshot after the state is published
	newest = returned.Status().SnapshotIndex
	if newest <= missed {
		t.Fatal("it was sent no snapshot: the test tests nothing")
	}
	return configs[2], newest
}

// unreadable is a store whose snapshots cannot be opened while bad is true.
type unreadable struct {
	raft.SnapshotStore
	bad *atomic.Bool
}

func (u unreadable) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if u.bad.Load() {
		return nil, nil, errors.New("input/output error")
	}
	return u.SnapshotStore.Open(id)
}

// TestMemberThatCannotReadTheSnapshotItWasSentKeepsItsLog checks that the member resumes from its
// old position under any leader, and installs the snapshot once it is readable.
func TestMemberThatCannotReadTheSnapshotItWasSentKeepsItsLog(t *testing.T) {
	for name, trailing := range map[string]map[string]uint64{
		"the next leader has as short a log": {"a": 1, "b": 1, "c": 1},
		"the next leader has a longer log":   {"a": 1, "b": 1000, "c": 1000},
	} {
		t.Run(name, func(t *testing.T) {
			tune := func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.TrailingLogs = time.Second, trailing[cfg.ID] }
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				v.LeadBy("a")
				cannot := new(atomic.Bool)
				v.Stop("c")
				v.Disks["c"].WrapSnapshots = func(s raft.SnapshotStore) raft.SnapshotStore { return unreadable{s, cannot} }
				v.Start("c")
				v.Leader()
				v.Net.Isolate("c")
				v.Net.Reset("a", "c") // the pipeline would hold the entries until the partition heals
				for i := range 20 {
					if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(10 * time.Second)
				cannot.Store(true)
				v.Net.HealAll()
				time.Sleep(3 * time.Second)
				if v.Nodes["c"].Tree().Revision() == 20 {
					t.Fatal("c is up to date: the test tests nothing")
				}
				v.Stop("a")
				time.Sleep(10 * time.Second)
				cannot.Store(false)
				if _, err := v.Nodes["b"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, "more"); err != nil {
					t.Fatal(err)
				}
				v.Converged()
				v.Start("a")
				v.Leader()
				v.Converged()
			})
		})
	}
}

// corruptingStore is a store that flips a bit of an entry when it is read.
type corruptingStore struct {
	raft.LogStore
	index uint64
	now   *atomic.Bool
}

func (r corruptingStore) GetLog(index uint64, entry *raft.Log) error {
	err := r.LogStore.GetLog(index, entry)
	if err == nil && index == r.index && r.now.Load() {
		entry.Data = bytes.Clone(entry.Data)
		entry.Data[len(entry.Data)-1] ^= 1
	}
	return err
}

// TestCorruptEntryStopsTheNodeWithoutPanic guards against Raft's panic when it cannot read an
// entry to apply it.
func TestCorruptEntryStopsTheNodeWithoutPanic(t *testing.T) {
	now := new(atomic.Bool)
	tune := func(cfg *cluster.Config) {
		inner, id := cfg.Tune, cfg.ID
		cfg.Tune = func(e *cluster.Engine) {
			if inner(e); id == "a" {
				e.Logs = corruptingStore{e.Logs, 5, now}
			}
		}
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		for i := range 10 {
			if _, err := v.Nodes["b"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i); err != nil {
				t.Fatal(err)
			}
		}
		v.Converged()
		v.Stop("a")
		time.Sleep(5 * time.Second)
		v.Net.Isolate("a")
		v.Start("a")
		time.Sleep(time.Second)
		now.Store(true)
		v.Net.HealAll()
		<-v.Nodes["a"].Done()
		if err := v.Nodes["a"].Err(); !errors.Is(err, cluster.ErrCorrupt) {
			t.Errorf("it stopped with %v", err)
		}
		scenarios.MustContain(t, v.Nodes["a"].Err(), diskFaults["an entry that cannot be read"])
		if _, err := v.Nodes["b"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, "more"); err != nil {
			t.Error(err)
		}
	})
}

// TestInterruptedBootstrapIsRestarted also corrects the peer list in between, which is safe
// because Raft has not run yet.
func TestInterruptedBootstrapIsRestarted(t *testing.T) {
	cfg := soleMemberPeers(t)
	open(t, cfg).Close()
	file := filepath.Join(cfg.Dir, "identity.json")
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	unfinished := strings.Replace(string(content), `"formed": true`, `"formed": false`, 1)
	if err := os.WriteFile(file, []byte(unfinished), 0o600); err != nil || unfinished == string(content) {
		t.Fatalf("%v, %s", err, content)
	}
	cfg.Peers = append(cfg.Peers, cluster.Peer{ID: "b", Address: scenarios.FreeAddress(t)})
	if members := open(t, cfg).Members(); len(members) != 2 {
		t.Errorf("the members are %+v", members)
	}
}

// TestUnfinishedSnapshotsOfFormerProcessesAreRemoved matters because each crash during a snapshot
// would otherwise leak a directory as large as the state.
func TestUnfinishedSnapshotsOfFormerProcessesAreRemoved(t *testing.T) {
	cfg := soleMemberPeers(t)
	open(t, cfg).Close()
	unfinished := filepath.Join(cfg.Dir, "snapshots", "2-5-1700000000000.tmp")
	if err := os.MkdirAll(unfinished, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(unfinished, "state.bin"), []byte("half of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	open(t, cfg).Close()
	if _, err := os.Stat(unfinished); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("it is still there, error %v", err)
	}
}

// TestSnapshotThatAnotherProcessWritesIsLeftAlone checks that a node that cannot lock the data
// directory deletes nothing from it.
func TestSnapshotThatAnotherProcessWritesIsLeftAlone(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	cfg := soleMemberPeers(t)
	open(t, cfg)
	unfinished := filepath.Join(cfg.Dir, "snapshots", "2-5-1700000000000.tmp")
	if err := os.MkdirAll(unfinished, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Open(t.Context(), cfg); !errors.Is(err, cluster.ErrInUse) {
		t.Fatalf("error is %v, want ErrInUse", err)
	}
	if _, err := os.Stat(unfinished); err != nil {
		t.Error(err)
	}
}

// TestOpenWithAStoreOfItsOwnIsTheSameAtEveryStart keeps only the snapshots in the data directory.
func TestOpenWithAStoreOfItsOwnIsTheSameAtEveryStart(t *testing.T) {
	cfg, logs := soleMemberPeers(t), raft.NewInmemStore()
	cfg.Tune = func(e *cluster.Engine) { e.Logs, e.Stable = logs, logs }
	for range 3 {
		open(t, cfg).Close()
	}
}

// TestLogThatIsLostWhileItIsOpenStopsTheNodeAndNotTheProcess matters because the log is
// memory-mapped, so a disk read error or a truncated file raises a signal.
func TestLogThatIsLostWhileItIsOpenStopsTheNodeAndNotTheProcess(t *testing.T) {
	tier.Long(t)
	head := int64(2 * os.Getpagesize())
	for name, damage := range map[string]func(*os.File) error{
		"unreadable": func(log *os.File) error { return log.Truncate(head) },
		"overwritten": func(log *os.File) error {
			_, err := log.WriteAt(make([]byte, 1<<20), head)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "unreadable" && datadir.OpenFilesArePinned {
				t.Skip("this system does not truncate a mapped file")
			}
			cfg := soleMemberPeers(t)
			node := open(t, cfg)
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
				t.Fatal(err)
			}
			log, err := os.OpenFile(filepath.Join(cfg.Dir, "raft.db"), os.O_WRONLY, 0)
			if err = errors.Join(err, damage(log), log.Close()); err != nil {
				t.Fatal(err)
			}
			// Writes reach the damaged file when the journal has filled, by one block for each.
			acknowledged := int64(1)
			for {
				if _, err = node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, acknowledged+1); err != nil {
					break
				}
				if acknowledged++; acknowledged > journal.DefaultBytes/4096 {
					t.Fatal("more writes were acknowledged than the journal holds")
				}
			}
			<-node.Done()
			scenarios.MustContain(t, node.Err(), diskFaults["a log that becomes unreadable"])
			item, _ := node.Tree().Get(tree.Path{"n"})
			if got := item.Value().Int(); got != acknowledged && (got != acknowledged+1 || !errors.Is(err, cluster.ErrOutcomeUnknown)) {
				t.Errorf("a local read gives %d after %d writes and the error %v", got, acknowledged, err)
			}
		})
	}
}

// TestMemberCatchesUpDespiteCorruptLeaderSnapshot guards against Raft retrying the same
// corrupt file forever, or sending a corrupt meta.json.
func TestMemberCatchesUpDespiteCorruptLeaderSnapshot(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	describe := func(was, now string) func(string) error {
		return func(snapshot string) error {
			file := filepath.Join(snapshot, "meta.json")
			text, err := os.ReadFile(file)
			if !bytes.Contains(text, []byte(was)) {
				return fmt.Errorf("no %s in %s, error %v", was, text, err)
			}
			return os.WriteFile(file, bytes.Replace(text, []byte(was), []byte(now), 1), 0o600)
		}
	}
	for name, damage := range map[string]func(snapshot string) error{
		"gone":    os.RemoveAll,
		"state":   func(snapshot string) error { return os.Truncate(filepath.Join(snapshot, "state.bin"), 9) },
		"no JSON": describe(`{`, `[`),
		"id":      describe(`"ID":"`, `"ID":"x`),
		"index":   describe(`"Index":`, `"Index":9`),
		"size":    describe(`"Size":`, `"Size":9`),
		"members": describe(`"Suffrage":0`, `"Suffrage":1`),
	} {
		t.Run(name, func(t *testing.T) {
			useDirs, dir := scenarios.OnDisk(t)
			tune := func(cfg *cluster.Config) {
				useDirs(cfg)
				cfg.SnapshotAge, cfg.TrailingLogs = 2*time.Minute, 1
			}
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				v.LeadBy("a")
				v.Stop("c")
				for i := range 100 {
					v.Set("a", i)
				}
				time.Sleep(2*time.Minute + time.Second)
				snapshots, _ := filepath.Glob(filepath.Join(dir("a"), "snapshots", "*"))
				if len(snapshots) != 1 {
					t.Fatalf("the snapshots are %q", snapshots)
				}
				if err := damage(snapshots[0]); err != nil {
					t.Fatal(err)
				}
				v.Start("c")
				v.Converged()
				synctest.Wait()
				if got, most := v.Nodes["c"].Status().SnapshotIndex, v.Nodes["a"].Status().AppliedIndex; got == 0 || got > most {
					t.Errorf("it was sent a snapshot up to entry %d, of %d", got, most)
				}
				if members := v.Nodes["c"].Members(); !members[0].Voter {
					t.Errorf("it was sent the members %+v", members)
				}
				v.Stop("a")
				v.Start("a")
				v.Converged()
			})
		})
	}
}
