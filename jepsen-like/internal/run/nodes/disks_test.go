package nodes_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/faults/disk"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// withDisks returns a cluster whose disks support the behavior. If the machine has no such disks,
// the error must say so.
func withDisks(t *testing.T, count int, behavior nemesis.Disk) (*nodes.Cluster, *testBed, map[string]*fakeNode, bool) {
	t.Helper()
	cluster, h, fakes := runningWith(t, nodes.Config{Count: count, Disks: true})
	err := cluster.SupportsDisk(behavior)
	if err != nil && !errors.Is(err, disk.ErrUnavailable) {
		t.Errorf("got %v, want %v", err, disk.ErrUnavailable)
	}
	return cluster, h, fakes, err == nil
}

func TestPlainDirectoriesSupportNoDiskFaults(t *testing.T) {
	cluster, _, _ := running(t, 1)
	for _, behavior := range []nemesis.Disk{{Dead: true}, {Full: true}, {Hung: true}} {
		if err := cluster.SupportsDisk(behavior); !errors.Is(err, disk.ErrUnavailable) {
			t.Errorf("%+v: got %v, want %v", behavior, err, disk.ErrUnavailable)
		}
	}
	if err := cluster.NoDisks(); !errors.Is(err, disk.ErrUnavailable) {
		t.Errorf("got %v, want %v", err, disk.ErrUnavailable)
	}
}

func TestPowerCutLosesUnsyncedData(t *testing.T) {
	cluster, h, fakes, can := withDisks(t, 2, nemesis.Disk{Dead: true})
	if !can {
		return
	}
	fakes["a"].do("flush")
	fakes["a"].do("write")
	must(t, cluster.SetDisk("a", nemesis.Disk{Dead: true}))
	must(t, cluster.Kill("a"))
	must(t, cluster.SetDisk("a", nemesis.Disk{}))
	if files, err := cluster.Files("a"); err != nil || !slices.Equal(files, []string{"flushed", "state/file"}) {
		t.Errorf("files %v, error %v", files, err)
	}
	must(t, cluster.Start("a"))
	h.next(t).do("write")
	fakes["b"].do("write")
	if crashes := cluster.Crashes(); len(crashes) > 0 {
		t.Errorf("a power cut counts as a crash: %v", crashes)
	}
}

func TestDiskFailureAllowsExit(t *testing.T) {
	tier.Long(t)
	for _, test := range []struct {
		name     string
		behavior nemesis.Disk
		order    string
		crashes  int
	}{
		{"a full disk", nemesis.Disk{Full: true}, "give up", 0},
		{"a dead disk", nemesis.Disk{Dead: true}, "flush", 0},
		{"failing flushes", nemesis.Disk{FailedFlushes: true}, "flush", 0},
		{"a full disk and a panic", nemesis.Disk{Full: true}, "crash", 1},
		{"a slow disk", nemesis.Disk{Delay: time.Millisecond}, "give up", 1},
		{"a healthy disk", nemesis.Disk{}, "give up", 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster, h, fakes, can := withDisks(t, 1, test.behavior)
			if !can {
				return
			}
			must(t, cluster.SetDisk("a", test.behavior))
			fakes["a"].send(test.order)
			fakes["a"].awaitEnd()
			must(t, cluster.SetDisk("a", nemesis.Disk{}))
			must(t, cluster.Kill("a"))
			must(t, cluster.Start("a"))
			h.next(t).do("flush")
			must(t, cluster.Close())
			if crashes := cluster.Crashes(); len(crashes) != test.crashes {
				t.Errorf("crashes %v, want %d", crashes, test.crashes)
			}
		})
	}
}

// A process that saw the fault may still be shutting down.
func TestRepairedDiskExcusesOnlyAffectedProcess(t *testing.T) {
	cluster, h, fakes, can := withDisks(t, 1, nemesis.Disk{Full: true})
	if !can {
		return
	}
	must(t, cluster.SetDisk("a", nemesis.Disk{Full: true}))
	must(t, cluster.SetDisk("a", nemesis.Disk{}))
	fakes["a"].send("give up")
	fakes["a"].awaitEnd()
	must(t, cluster.Kill("a"))
	must(t, cluster.Start("a"))
	wantOnlyCrash(t, cluster, h.next(t), "a process that saw no fault exits")
}

func TestAffectedFlushesAreCounted(t *testing.T) {
	for name, behavior := range map[string]nemesis.Disk{
		"slow": {Delay: 10 * time.Millisecond},
		"late": {Delay: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			cluster, _, fakes, can := withDisks(t, 1, behavior)
			if !can {
				return
			}
			must(t, cluster.SetDisk("a", behavior))
			begin := time.Now()
			fakes["a"].do("flush")
			if took := time.Since(begin); took < 4*behavior.Delay {
				t.Errorf("four flushes took %v", took)
			}
			must(t, cluster.SetDisk("a", nemesis.Disk{}))
			if n := cluster.Hindered(); n != 4 {
				t.Errorf("%d flushes are counted, want 4", n)
			}
			fakes["a"].do("flush")
			if n := cluster.Hindered(); n != 4 {
				t.Errorf("%d flushes are counted after the repair, want 4", n)
			}
		})
	}
}

func TestHungDiskBlocksAndReleasesNode(t *testing.T) {
	cluster, _, fakes, can := withDisks(t, 1, nemesis.Disk{Hung: true})
	if !can {
		return
	}
	must(t, cluster.SetDisk("a", nemesis.Disk{Hung: true}))
	fakes["a"].send("write")
	// Showing that nothing happens needs a real wait.
	must(t, fakes["a"].connection.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if n, err := fakes["a"].connection.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("a node with a hung disk answers: %d bytes, %v", n, err)
	}
	must(t, fakes["a"].connection.SetReadDeadline(time.Time{}))
	must(t, cluster.SetDisk("a", nemesis.Disk{}))
	fakes["a"].awaitPong()
	if n := cluster.Hindered(); n != 1 {
		t.Errorf("%d threads were seen to wait, want 1", n)
	}
}

// The node cannot be killed while its disk hangs.
func TestCloseKillsNodeWithHungDisk(t *testing.T) {
	cluster, _, fakes, can := withDisks(t, 1, nemesis.Disk{Hung: true})
	if !can {
		return
	}
	must(t, cluster.SetDisk("a", nemesis.Disk{Hung: true}))
	fakes["a"].send("write")
	must(t, cluster.Close())
	fakes["a"].awaitEnd()
}

func TestCloseLeavesOnlyDataDirectories(t *testing.T) {
	cluster, h, fakes := runningWith(t, nodes.Config{Count: 1, Disks: true})
	fakes["a"].do("write")
	must(t, cluster.Close())
	if found, err := os.ReadFile(filepath.Join(h.dir, "a", "written")); err != nil || string(found) != content {
		t.Errorf("the node's file holds %q, error %v", found, err)
	}
	entries, err := os.ReadDir(h.dir)
	must(t, err)
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	if !slices.Equal(names, []string{"a", "a.log", socketName}) {
		t.Errorf("the cluster leaves %v", names)
	}
}
