package storage

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// usedDataDir returns a member whose data directory has a snapshot and a log.
func usedDataDir(t *testing.T) (cfg cluster.Config, node *cluster.Node) {
	t.Helper()
	nodes := scenarios.OpenReal(t, 1, func(c *cluster.Config) {
		c.TrailingLogs = 3
		cfg = *c
	})
	node = nodes[0]
	writeAndSnapshot(t, node)
	for i := range 5 {
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n", fmt.Sprint(i)}, i); err != nil {
			t.Fatal(err)
		}
	}
	return cfg, node
}

// contentsOf returns the checksum and mode of each file under dir.
func contentsOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	contents := map[string]string{}
	err := filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			contents[name] = "folder"
			return err
		}
		content, err := os.ReadFile(name)
		contents[name] = fmt.Sprintf("%x", sha256.Sum256(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return contents
}

func TestInspectDescribesDataDirWithoutModifyingIt(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	cfg, node := usedDataDir(t)
	if _, err := cluster.Inspect(cfg.Dir, nil, nil); !errors.Is(err, cluster.ErrInUse) {
		t.Errorf("a directory in use is inspected with error %v", err)
	}
	node.Close()
	before := contentsOf(t, cfg.Dir)
	var entries []cluster.FolderEntry
	found, err := cluster.Inspect(cfg.Dir, nil, func(e cluster.FolderEntry) { entries = append(entries, e) })
	if err != nil || len(found.Damage) > 0 {
		t.Fatal(err, found.Damage)
	}
	if !maps.Equal(contentsOf(t, cfg.Dir), before) {
		t.Error("it has changed the directory")
	}
	if found.ID != cfg.ID || found.Cluster != cluster.DefaultCluster || !slices.Equal(found.Founders, []string{cfg.ID}) || found.VotedFor != cfg.ID || found.Term != found.VotedIn || found.Term == 0 {
		t.Errorf("found %+v", found)
	}
	if found.Tree.Digest() != node.Tree().Digest() || found.Applied != node.Status().AppliedIndex {
		t.Errorf("the state is that of entry %d with revision %d, the member had %+v", found.Applied, found.Tree.Revision(), node.Status())
	}
	if len(found.Snapshots) == 0 || found.Snapshots[0].Items == 0 || !slices.Equal(found.Snapshots[0].Members, []string{cfg.ID}) {
		t.Errorf("snapshots %+v", found.Snapshots)
	}
	if len(found.Sessions) != 1 {
		t.Errorf("sessions %+v", found.Sessions)
	}
	if uint64(len(entries)) != found.Last-found.First+1 || !strings.Contains(fmt.Sprint(entries), "set n.") {
		t.Errorf("entries %d to %d: %+v", found.First, found.Last, entries)
	}
}

// Inspect describes as much of a directory as it can read, whichever file is corrupt.
func TestInspectDescribesCorruptDataDir(t *testing.T) {
	t.Parallel()
	cfg, node := usedDataDir(t)
	node.Close()
	for name := range contentsOf(t, cfg.Dir) {
		content, err := os.ReadFile(name)
		if err != nil || len(content) == 0 {
			continue // a directory
		}
		if filepath.Base(name) == "commit.mark" {
			continue // it holds no data, and a node ignores a damaged one
		}
		t.Run(filepath.Base(name), func(t *testing.T) {
			for _, damage := range []func() []byte{
				func() []byte { return nil },
				func() []byte { return content[:len(content)/3] }, // half of a log file may be unused
				func() []byte { return append(slices.Repeat([]byte{0xff}, 64), content[min(64, len(content)):]...) },
			} {
				if err := os.WriteFile(name, damage(), 0o600); err != nil {
					t.Fatal(err)
				}
				found, err := cluster.Inspect(cfg.Dir, nil, nil)
				if isHistory := filepath.Ext(name) == ".history"; err != nil || (len(found.Damage) > 0) == isHistory || (len(found.HistoryDamage) > 0) != isHistory {
					t.Errorf("damage %v, error %v", found.Damage, err)
				}
			}
			if err := os.WriteFile(name, content, 0o600); err != nil {
				t.Fatal(err)
			}
		})
	}
	if found, err := cluster.Inspect(cfg.Dir, nil, nil); err != nil || len(found.Damage) > 0 {
		t.Errorf("damage %v is left, error %v", found.Damage, err)
	}
	if _, err := cluster.Inspect(t.TempDir(), nil, nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an empty directory is inspected with error %v", err)
	}
}
