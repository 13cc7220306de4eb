package commands_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// crashedDataDir returns a data directory as a crash leaves it, and the tree at each revision. Revision N
// writes "value-N". The snapshot has revision 2, and the log all 6. A journal has the last 3.
func crashedDataDir(t *testing.T, storage *cluster.Storage) (dir string, trees [7]*tree.Tree) {
	dir = t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		cfg := cluster.Config{
			ID: "a", Dir: t.TempDir(), Storage: storage, SnapshotAge: time.Minute,
			Network: memnet.New().Host("a"), Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
		}
		for _, revisions := range [][]int{{1, 2, 3}, {4, 5, 6}} {
			node, err := cluster.Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range revisions {
				if _, err := node.Set(t.Context(), tree.Path{fmt.Sprint("k", n)}, fmt.Sprint("value-", n)); err != nil {
					t.Fatal(err)
				}
				if trees[n] = node.Tree(); n == 2 {
					time.Sleep(cfg.SnapshotAge + time.Second)
				}
			}
			if synctest.Wait(); trees[6] != nil {
				if err := os.CopyFS(dir, os.DirFS(cfg.Dir)); err != nil {
					t.Error(err)
				}
			}
			node.Close()
		}
	})
	return dir, trees
}

// damageFiles overwrites text in the files that match pattern. For "all" it overwrites the whole files, and for
// "missing" it deletes them.
func damageFiles(t *testing.T, pattern, text string) {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	for _, file := range files {
		content, err := os.ReadFile(file)
		switch {
		case err != nil:
		case text == "missing":
			err = os.Remove(file)
		case text == "all":
			err = os.WriteFile(file, bytes.Repeat([]byte{0xff}, len(content)), 0o600)
		default:
			err = os.WriteFile(file, bytes.ReplaceAll(content, []byte(text), []byte(strings.ToUpper(text))), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestInspectSavesTheReadablePartOfADamagedDataDir(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	target := clitest.OpenNode(t)
	for storage, cases := range map[*cluster.Storage][]struct {
		files, text string
		revision    int
	}{
		nil: {
			{"raft.db", "all", 2}, {"raft.db", "missing", 2}, {"raft.db", "value-3", 2}, {"raft.db", "value-1", 6},
			{"raft.journal", "all", 3}, {"raft.journal", "missing", 3}, {"raft.journal", "value-5", 4},
			{"snapshots/*/state.bin", "all", 6}, {"*.json", "all", 6},
		},
		wal.Storage: {
			{"raft.wal/*.db", "all", 2}, {"raft.wal/*", "missing", 2}, {"raft.wal/*.wal", "value-5", 4}, {"raft.wal/*.wal", "value-1", 6},
		},
	} {
		if storage != nil && runtime.GOOS == "windows" {
			continue
		}
		crashed, trees := crashedDataDir(t, storage)
		for _, c := range cases {
			t.Run(c.files+" "+c.text, func(t *testing.T) {
				dir, file := t.TempDir(), filepath.Join(t.TempDir(), "saved")
				if err := os.CopyFS(dir, os.DirFS(crashed)); err != nil {
					t.Fatal(err)
				}
				damageFiles(t, filepath.Join(dir, c.files), c.text)
				r := clitest.Run(t.Context(), "", "inspect", dir, "--save", file)
				if want := fmt.Sprintf("writes after revision %d", c.revision); r.Code != cli.ExitError || !strings.Contains(r.Stderr, want) {
					t.Fatalf("got %+v, want status 1 and %q", r, want)
				}
				clitest.Run(t.Context(), "", "inspect", dir, "--save", file).Check(t, cli.ExitError, "", "already exists")
				r = clitest.Run(t.Context(), "", "restore", file, "--addr", target.URL)
				if r.Code != cli.ExitOK || target.Tree().Len() != trees[c.revision].Len() {
					t.Errorf("restore: %+v, with %d items, want %d", r, target.Tree().Len(), trees[c.revision].Len())
				}
			})
		}
	}
}

func TestInspectWarnsThatTheEndOfAWALMayBeLost(t *testing.T) {
	tier.Long(t)
	if runtime.GOOS == "windows" {
		t.Skip("the WAL does not run on Windows")
	}
	dir, _ := crashedDataDir(t, wal.Storage)
	for _, c := range []struct{ damage, revision string }{{"value-6", "5"}, {"all", "2"}, {"missing", "2"}} {
		damageFiles(t, filepath.Join(dir, "raft.wal/*.wal"), c.damage)
		if r := clitest.Run(t.Context(), "", "inspect", dir, "--save", "-"); r.Code != cli.ExitOK || !strings.Contains(r.Stderr, "writes after revision "+c.revision) {
			t.Errorf("%s: status %d, %s", c.damage, r.Code, r.Stderr)
		}
	}
}

func TestInspectSavesACompleteStateDespiteWrongMetadata(t *testing.T) {
	dir, trees := crashedDataDir(t, nil)
	files, _ := filepath.Glob(filepath.Join(dir, "snapshots/*/meta.json"))
	meta, err := os.ReadFile(files[0])
	if err == nil {
		err = os.WriteFile(files[0], bytes.Replace(meta, []byte(`"Size":`), []byte(`"Size":9`), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	r := clitest.Run(t.Context(), "", "inspect", dir, "--save", "-")
	if r.Code != cli.ExitOK || !strings.Contains(r.Stderr, "the state is complete") {
		t.Errorf("status %d, %s", r.Code, r.Stderr)
	}
	if saved, err := cluster.ReadBackup(strings.NewReader(r.Stdout)); err != nil || saved.Tree.Digest() != trees[6].Digest() {
		t.Errorf("saved %+v, %v; want the last revision", saved, err)
	}
	if r := clitest.Run(t.Context(), "", "inspect", dir); r.Code != cli.ExitError {
		t.Errorf("status %d without --save", r.Code)
	}
}
