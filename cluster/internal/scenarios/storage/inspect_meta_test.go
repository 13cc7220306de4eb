package storage

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// withTwoSnapshots runs test on the stopped sole member "a", whose log does not reach back to its older snapshot.
// file returns the path of a file in one of intact.Snapshots.
func withTwoSnapshots(t *testing.T, test func(t *testing.T, v *testcluster.Virtual, intact cluster.Folder, file func(int, string) string)) {
	useDirs, dir := scenarios.OnDisk(t)
	tune := func(cfg *cluster.Config) {
		useDirs(cfg)
		cfg.SnapshotEntries, cfg.TrailingLogs = 5, 1
	}
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		for i := 1; i <= 11; i++ {
			if v.Set("a", i); i%5 == 0 {
				time.Sleep(2 * time.Second)
			}
		}
		v.Stop("a")
		intact, err := cluster.Inspect(dir("a"), nil, nil)
		if err != nil || len(intact.Damage) > 0 || len(intact.Snapshots) != 2 {
			t.Fatalf("snapshots %+v, damage %v, error %v", intact.Snapshots, intact.Damage, err)
		}
		test(t, v, intact, func(snapshot int, name string) string {
			return filepath.Join(dir("a"), "snapshots", intact.Snapshots[snapshot].Name, name)
		})
	})
}

func rewriteFile(t *testing.T, from, to string, change func([]byte) []byte) {
	t.Helper()
	content, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, change(content), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// recoveryRefusesDamage reports whether Recover refuses a sole voter's directory because it is damaged.
func recoveryRefusesDamage(t *testing.T, cfg cluster.Config) bool {
	t.Helper()
	cfg.Cluster = "recovered"
	_, err := cluster.Recover(t.Context(), cfg, true)
	if !errors.Is(err, cluster.ErrCorrupt) && !errors.Is(err, cluster.ErrMajorityLives) {
		t.Fatalf("Recover: %v", err)
	}
	return errors.Is(err, cluster.ErrCorrupt)
}

func TestInspectAndAStartAgreeOnSnapshotMetadata(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, c := range []struct{ name, pattern, replacement string }{
		{"index", `"Index":`, `${0}9`},
		{"term", `"Term":`, `${0}9`},
		{"size", `"Size":`, `${0}9`},
		{"version", `"Version":`, `${0}9`},
		{"index in the ID", `"ID":"\d+-`, `${0}9`},
		{"time in the ID", `"ID":"\d+-\d+-`, `${0}9`},
		{"CRC", `"CRC":".{8}`, `"CRC":"AAAAAAAA`},
		{"encoding of the CRC", `"CRC":"`, `${0}!`},
	} {
		for snapshot, age := range []string{"newest", "superseded"} {
			t.Run(c.name+"/"+age, func(t *testing.T) {
				withTwoSnapshots(t, func(t *testing.T, v *testcluster.Virtual, intact cluster.Folder, file func(int, string) string) {
					meta, needed := file(snapshot, "meta.json"), snapshot == 0
					rewriteFile(t, meta, meta, func(content []byte) []byte {
						return regexp.MustCompile(c.pattern).ReplaceAll(content, []byte(c.replacement))
					})
					found, err := cluster.Inspect(v.ConfigOf("a").Dir, nil, nil)
					if err != nil || (len(found.Damage) > 0) != needed || !errors.Is(found.Snapshots[snapshot].Err, cluster.ErrCorrupt) {
						t.Errorf("damage %v, snapshots %+v, error %v", found.Damage, found.Snapshots, err)
					}
					if found.Tree.Digest() != intact.Tree.Digest() || recoveryRefusesDamage(t, v.ConfigOf("a")) {
						t.Errorf("the state cannot be rescued; revision %d of %d is readable", found.Tree.Revision(), intact.Tree.Revision())
					}
					if _, err := found.Backup(); err != nil {
						t.Errorf("Backup: %v", err)
					}
					if _, err := v.TryStart(t.Context(), "a"); needed && !errors.Is(err, cluster.ErrCorrupt) || !needed && err != nil {
						t.Errorf("start: %v", err)
					}
				})
			})
		}
	}
}

func TestInspectAppliesNoEntriesToTheFilesOfAnOlderSnapshot(t *testing.T) {
	t.Parallel()
	withTwoSnapshots(t, func(t *testing.T, v *testcluster.Virtual, intact cluster.Folder, file func(int, string) string) {
		for _, name := range []string{"state.bin", "meta.json"} {
			rewriteFile(t, file(1, name), file(0, name), func(content []byte) []byte { return content })
			found, err := cluster.Inspect(v.ConfigOf("a").Dir, nil, nil)
			if err != nil || found.Tree.Revision() != intact.Snapshots[1].Revision || !recoveryRefusesDamage(t, v.ConfigOf("a")) {
				t.Errorf("with an older %s: revision %d, damage %v, error %v", name, found.Tree.Revision(), found.Damage, err)
			}
			if _, err := found.Backup(); !errors.Is(err, cluster.ErrCorrupt) {
				t.Errorf("Backup with an older %s: %v, want ErrCorrupt", name, err)
			}
		}
	})
}
