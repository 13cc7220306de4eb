package storage

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// crashCopy copies the directory of a running node, which must be idle, as a crash would leave it.
func crashCopy(t *testing.T, dir string) string {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return copied
}

func TestEntriesInTheJournalSurviveACrash(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 7)
		v.Converged()
		time.Sleep(time.Second)
		cfg := v.ConfigOf("a")
		started := crashCopy(t, dir("a"))
		cfg.Dir = crashCopy(t, dir("a"))
		for _, id := range []string{"a", "b", "c"} {
			v.Stop(id)
		}
		if _, err := os.Stat(filepath.Join(dir("a"), "raft.journal")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the journal after a clean stop: %v", err)
		}
		expect := func(what string, inspected cluster.Folder, err error) {
			t.Helper()
			if item, _ := inspected.Tree.Get(tree.Path{"n", "7"}); err != nil || len(inspected.Damage) > 0 || item.Value().Int() != 7 {
				t.Errorf("%s: the value is %v, damage %v, error %v", what, item.Value(), inspected.Damage, err)
			}
		}
		before := contentsOf(t, cfg.Dir)
		inspected, err := cluster.Inspect(cfg.Dir, nil, nil)
		expect("Inspect", inspected, err)
		plan, err := cluster.Recover(t.Context(), cfg, true)
		expect("a dry run", plan.Folder, err)
		if !maps.Equal(contentsOf(t, cfg.Dir), before) {
			t.Error("reading has modified the directory")
		}
		done, err := cluster.Recover(t.Context(), cfg, false)
		if err != nil {
			t.Fatal(err)
		}
		for _, dir := range []string{cfg.Dir, done.Former} {
			inspected, err = cluster.Inspect(dir, nil, nil)
			expect(dir+" after Recover", inspected, err)
		}

		cfg.Dir = started
		open(t, cfg).Close()
		inspected, err = cluster.Inspect(started, nil, nil)
		expect("after a start", inspected, err)
	})
}

func TestDamagedJournalPreventsTheStart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		const text = "xxxxxxxxxxxxxxxx"
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, text+text); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		cfg := v.ConfigOf("a")
		crashed, foreign := crashCopy(t, dir("a")), scenarios.MustReadFile(t, filepath.Join(dir("b"), "raft.journal"))
		v.Stop("a")
		for name, damage := range map[string]func(file string){
			"missing":     func(file string) { remove(t, "", file) },
			"truncated":   func(file string) { truncate(t, file, 2) },
			"flipped bit": func(file string) { flip(t, file, text) },
			"foreign":     func(file string) { overwrite(t, file, 0, string(foreign)) },
		} {
			cfg.Dir = crashCopy(t, crashed)
			damage(filepath.Join(cfg.Dir, "raft.journal"))
			before := contentsOf(t, cfg.Dir)
			node, err := cluster.Open(t.Context(), cfg)
			if err == nil {
				node.Close()
			}
			if !errors.Is(err, cluster.ErrCorrupt) || !maps.Equal(contentsOf(t, cfg.Dir), before) {
				t.Errorf("%s: error is %v, want ErrCorrupt and an unchanged directory", name, err)
			}
			scenarios.MustContain(t, err, diskFaults["a damaged journal"])
			if inspected, err := cluster.Inspect(cfg.Dir, nil, nil); err != nil || len(inspected.Damage) != 1 {
				t.Errorf("%s: Inspect finds the damage %v, error %v", name, inspected.Damage, err)
			}
		}
	})
}

func TestDeletedJournalStopsWritesAndACleanStopSavesItsEntries(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("an open file cannot be deleted")
	}
	tune, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 7)
		remove(t, dir("a"), "raft.journal")
		time.Sleep(2 * time.Second)
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Second), tree.Path{"n"}, 8); !errors.Is(err, cluster.ErrBusy) {
			t.Errorf("a write: %v, want ErrBusy", err)
		}
		scenarios.MustContain(t, v.Nodes["a"].Status().NotReady, diskFaults["a log that is removed while it is open"])
		v.Stop("a")
		inspected, err := cluster.Inspect(dir("a"), nil, nil)
		if item, _ := inspected.Tree.Get(tree.Path{"n", "7"}); err != nil || len(inspected.Damage) > 0 || item.Value().Int() != 7 {
			t.Errorf("the value is %v, damage %v, error %v", item.Value(), inspected.Damage, err)
		}
	})
}
