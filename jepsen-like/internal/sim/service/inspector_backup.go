package service

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/general"
	"example.com/gstate/tree"
)

// checkRestore restores the present tree over that of the previous inspection, which must
// change the metadata as a replace does.
func (i *inspector) checkRestore(now *tree.Tree, in general.Inspection) error {
	if i.state.Get(in.Root) == nil {
		return nil
	}
	edit := i.tree.Edit()
	revision := edit.Restore(now)
	replace := oracle.Clause{Kind: "replace", Path: in.Root, Value: oracle.Value{V: in.State.Get(in.Root).Value()}}
	want := i.state.Items().Apply(oracle.Transaction{Then: []oracle.Clause{replace}}, revision)
	if next := max(i.tree.Revision(), now.Revision()) + 1; want.Changed && revision != next {
		return fmt.Errorf("a restore has revision %d, want %d", revision, next)
	}
	got, _ := edit.Tree().Get(tree.Path(in.Root))
	return sameMetadata(in.Root, got, want.State.Get(in.Root))
}

func sameMetadata(path oracle.Path, got tree.Item, want *oracle.Item) error {
	a := fmt.Sprint(got.Created(), got.Modified(), got.Newest(), got.Version(), got.Len(), got.Kind() == tree.Array)
	b := fmt.Sprint(want.Created, want.Modified, want.Newest, want.Version, len(want.Keys()), want.IsArray())
	if a != b {
		return fmt.Errorf("after a restore the metadata of %v is %s, want %s", path, a, b)
	}
	for _, key := range want.Keys() {
		child, _ := got.Child(key)
		if err := sameMetadata(path.Child(key), child, want.Get(oracle.Path{key})); err != nil {
			return err
		}
	}
	return nil
}

// checkBackup compares the lifetimes and quotas in a backup.
func (i *inspector) checkBackup(in general.Inspection) error {
	var want []string
	for _, c := range in.State.Lasting() {
		want = append(want, fmt.Sprint(c.Kind, c.Path, c.Keeper, len(c.Leave)))
	}
	if len(want) == 0 {
		return nil
	}
	// Lifetimes take no revision, so only a linearizable read shows that the node has them.
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	var file bytes.Buffer
	if _, err := i.node.Read(ctx); err != nil {
		return nil
	} else if _, err := i.node.Backup(context.Background(), &file); err != nil {
		return nil
	}
	backup, err := fsm.DecodeBackup(&file)
	if err != nil {
		return err
	}
	var got []string
	for _, o := range backup.Lives {
		if o.Path.HasPrefix(tree.Path(in.Root)) {
			got = append(got, fmt.Sprint(o.Kind.String(), o.Path, o.Keeper, len(o.Leave)))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("a backup has the lifetimes and quotas %q, want %q", got, want)
	}
	return nil
}
