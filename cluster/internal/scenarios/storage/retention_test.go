package storage

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestFlippedBitInAnOldSnapshotCostsNoOther also checks that the corrupt snapshot is deleted once
// it is superseded.
func TestFlippedBitInAnOldSnapshotCostsNoOther(t *testing.T) {
	tier.Long(t)
	for name, flipped := range map[string]string{"it has no id": `"IE"`, "it cannot be read": `#ID"`} {
		t.Run(name, func(t *testing.T) {
			var dir string
			node := scenarios.OpenReal(t, 1, func(cfg *cluster.Config) { dir = cfg.Dir })[0]
			snapshot := func(value int) (metas []string) {
				if _, err := node.Set(t.Context(), tree.Path{"n"}, value); err != nil {
					t.Fatal(err)
				}
				if err := scenarios.Inside(node).TakeSnapshot(); err != nil {
					t.Fatal(err)
				}
				metas, _ = filepath.Glob(filepath.Join(dir, "snapshots", "*", "meta.json"))
				return metas
			}
			old := snapshot(1)[0]
			meta, err := os.ReadFile(old)
			if err == nil {
				err = os.WriteFile(old, bytes.Replace(meta, []byte(`"ID"`), []byte(flipped), 1), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			snapshot(2)
			if left := snapshot(3); len(left) != 2 || slices.Contains(left, old) {
				t.Errorf("the snapshots are %q, want the two after %s", left, old)
			}
		})
	}
}
