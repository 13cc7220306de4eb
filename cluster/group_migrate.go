package cluster

import (
	"context"

	"example.com/gstate/cluster/internal/writes/codec"
)

// Migrate applies change to the entries of all parents, and rewrites each entry whose stored form differs from that of
// the result. It behaves, blocks and fails as [Map.Migrate] does. One write can have the entries of several parents, and
// [MigrateResult.UnreadableKeys] has whole keys, as [Group.Ref] takes them.
//
// It skips the items of the recipes that are declared at or below the item before the pattern's first *.
// It does not check the rules of a parent's [Map.Unique].
func (g Group[T]) Migrate(ctx context.Context, change func(T) (T, error)) (MigrateResult, error) {
	return g.handle.migrate(ctx, codec.TypeFor[T](), untypedChange(change))
}

func (g groupHandle) migrate(ctx context.Context, typ codec.Type, change func(any) (any, error)) (MigrateResult, error) {
	root := mapHandle{node: g.node, path: g.entries.Root()}
	pass := migration{entries: root, group: g.entries, inGroup: true, typ: typ, change: change}
	return pass.run(ctx)
}
