package writes

import (
	"bytes"
	"errors"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestLeavesAreProtectedFromTheRaiseOnAndAcrossARestore(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, leaf, session := t.Context(), tree.Path{"files", "notes"}, tree.Path{"session"}
		decide := func(ops ...cluster.Op) error {
			_, err := v.Nodes["a"].Decide(ctx, cluster.Transaction{Then: ops}.ProtectLeaves(func(tree.Path) bool { return false }))
			return err
		}
		below := cluster.Set(leaf.Child("bak"), 1)
		register := []cluster.Op{cluster.Put(session, 1), cluster.OnLeave(session, below)}
		v.StartAt(protocol.ProtectLevel - 1)
		v.Upgrade("a")
		err := decide(append(register, below)...)
		if err != nil {
			t.Fatalf("beside the last release: %v", err)
		}
		v.Converged()
		v.Upgrade("b")
		v.Upgrade("c")
		v.MustBeAt(uint64(protocol.KnownLevel))
		err = decide(append(register, cluster.Put(leaf, "precious"))...)
		if err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		scenarios.Must(v.Nodes["a"].Backup(ctx, &file))
		scenarios.Must(v.Nodes["a"].Restore(ctx, scenarios.Must(cluster.ReadBackup(&file)), nil))
		for _, id := range []string{"a", "b", "c"} {
			v.Stop(id)
		}
		v.StartAll()
		err = decide(below)
		if !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("a write below the leaf: %v", err)
		}
		err = decide(cluster.Remove(session))
		item, _ := v.Nodes["a"].Tree().Get(leaf)
		if err != nil || item.Value().Str() != "precious" {
			t.Errorf("after the on-leave operation, the leaf is %v; error %v", item.Value(), err)
		}
	})
}
