package cluster

import (
	"context"

	"example.com/gstate/tree"
)

// walk migrates the entries below the given path, in the order of their paths. It leaves the last ones in p.queued, so
// that a batch can have the entries of several parents.
func (p *migration) walk(ctx context.Context, path tree.Path) error {
	path = p.group.ToWildcard(path)
	parent, err := p.current(ctx, path)
	if err != nil || parent.Len() == 0 {
		return err
	}
	// The walk ends at the key that is now the last, so that a busy producer cannot prolong it.
	last := childKeys(parent, parent.Len()-1, parent.Len())[0]
	for from := 0; ; {
		keys := childKeys(parent, from, min(from+migrateBatchEntries, positionAfter(parent, last)))
		if len(keys) == 0 {
			return nil
		}
		for _, key := range keys {
			err := p.visit(ctx, path.Child(key))
			if err != nil {
				return err
			}
		}
		parent, err = p.current(ctx, path)
		if err != nil {
			return err
		}
		from = positionAfter(parent, keys[len(keys)-1])
	}
}

// visit queues an entry, or walks an item that may contain entries.
func (p *migration) visit(ctx context.Context, path tree.Path) error {
	if len(path) < p.group.Depth() {
		return p.walk(ctx, path)
	}
	p.queued = append(p.queued, path)
	if len(p.queued) < migrateBatchEntries {
		return nil
	}
	return p.flush(ctx)
}

// flush migrates the queued entries.
func (p *migration) flush(ctx context.Context) error {
	queued := p.queued
	p.queued = nil
	return p.migrate(ctx, queued)
}

// current returns the item at path in the node's local state. It may be missing.
func (p *migration) current(ctx context.Context, path tree.Path) (tree.Item, error) {
	if ctx.Err() != nil {
		return tree.Item{}, p.failed(path, context.Cause(ctx))
	}
	t, err := p.entries.node.ReadLocal()
	if err != nil {
		return tree.Item{}, err
	}
	item, _ := t.Get(path)
	return item, p.checkKind(t)
}

// checkKind fails if the item of a Map is not an object. A Group accepts any item.
func (p *migration) checkKind(t *tree.Tree) (err error) {
	if !p.inGroup {
		_, err = p.entries.item(t)
	}
	return err
}

// childKeys returns the keys of the children at the positions in [from, to).
func childKeys(parent tree.Item, from, to int) (keys []string) {
	for key := range parent.ChildrenFrom(from) {
		if from+len(keys) >= to {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// positionAfter returns the position of the first child whose key sorts after key.
func positionAfter(parent tree.Item, key string) int {
	if _, exists := parent.Child(key); exists {
		return parent.Position(key) + 1
	}
	return parent.Position(key)
}
