package wal_test

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// greedyService takes every free file descriptor of the process.
type greedyService struct{ files []*os.File }

func newGreedyService(t *testing.T) *greedyService {
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: min(usual.Cur, 256), Max: usual.Max}); err != nil {
		t.Fatal(err)
	}
	s := new(greedyService)
	t.Cleanup(func() {
		s.release()
		syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual)
	})
	return s
}

func (s *greedyService) take() {
	for {
		file, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		s.files = append(s.files, file)
	}
}

func (s *greedyService) release() {
	for _, file := range s.files {
		file.Close()
	}
	s.files = nil
}

// write writes about the given number of MiB while it holds every descriptor.
func (s *greedyService) write(t *testing.T, node *cluster.Node, mebibytes int) error {
	for i := range mebibytes {
		s.take()
		if _, err := node.Set(t.Context(), tree.Path{strconv.Itoa(i % 12)}, strings.Repeat(strconv.Itoa(i%10), 1<<20)); err != nil {
			return err
		}
		time.Sleep(time.Second)
	}
	return nil
}

func openSingle(t *testing.T, dir string, storage *cluster.Storage) *cluster.Node {
	node, err := cluster.Open(t.Context(), cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
		Dir: dir, Network: memnet.New().Host("a"), Storage: storage, MemoryBudget: 256 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	if _, err := node.Set(t.Context(), tree.Path{"opened"}, time.Now().String()); err != nil {
		t.Fatal(err)
	}
	return node
}

func TestNodeKeepsItsLogAndHistoryWhileTheServiceHoldsEveryDescriptor(t *testing.T) {
	tier.Long(t)
	for name, storage := range storages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				node, service := openSingle(t, dir, storage), newGreedyService(t)
				first := node.Tree().Revision()
				if err := service.write(t, node, 12); err != nil { // more than the recent changes in memory
					t.Fatal(err)
				}
				service.release()
				time.Sleep(time.Minute)
				if _, err := node.TreeAt(t.Context(), first); err != nil {
					t.Error(err)
				}
				last := node.Tree().Revision()
				node.Close()
				node = openSingle(t, dir, storage)
				if _, err := node.TreeAt(t.Context(), first); err != nil || node.Tree().Revision() != last+1 {
					t.Errorf("after a restart at revision %d, want %d: %v", node.Tree().Revision(), last+1, err)
				}
			})
		})
	}
}

func TestDefaultStoreOutlastsFailedSnapshots(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		node, service := openSingle(t, dir, nil), newGreedyService(t)
		if err := service.write(t, node, 24); err != nil { // enough for a snapshot
			t.Fatal(err)
		}
		service.release()
		time.Sleep(5 * time.Minute)
		if err := errors.Join(node.Err(), node.Close()); err != nil {
			t.Fatal(err)
		}
		if found, err := cluster.Inspect(dir, nil, nil); err != nil || len(found.Snapshots) == 0 || len(found.Damage) > 0 {
			t.Errorf("want a snapshot and no damage, got %+v, error %v", found, err)
		}
	})
}

func TestNodeThatCannotCreateASegmentNamesTheCause(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		node, service := openSingle(t, dir, wal.Storage), newGreedyService(t)
		if err := service.write(t, node, 100); err == nil {
			t.Fatal("the log has grown without descriptors")
		}
		<-node.Done()
		if err := node.Err(); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("the node has stopped with %v", err)
		}
		last := node.Tree().Revision()
		node.Close()
		service.release()
		if revision := openSingle(t, dir, wal.Storage).Tree().Revision(); revision <= last {
			t.Errorf("after a restart the revision is %d, want more than %d", revision, last)
		}
	})
}
