package recipe

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// startedKey is the child of a reconciler's path that its first instance creates. The partitions leave no items, so without
// it a first start would look like a start whose former owners have left the history.
const startedKey = "started"

// startBeforeHistory returns the revision of the reconciler's first start, and whether the history lacks claims since then.
func startBeforeHistory(ctx context.Context, s *Partitions) (started uint64, missing bool, err error) {
	item, exists := s.node.Tree().Get(s.path.Child(startedKey))
	if !exists {
		return 0, false, nil
	}
	missing, err = historyLacks(ctx, s.node, s.owners, item.Created())
	return item.Created(), missing, err
}

// historyLacks reports whether the history of the item at path begins after revision.
func historyLacks(ctx context.Context, node Node, path tree.Path, revision uint64) (bool, error) {
	if unwrapped(node).Status().Remembered <= revision {
		return false, nil
	}
	// A change that was too large ends only the history of the paths that it wrote.
	_, err := unwrapped(node).TreeAt(ctx, revision, tree.Subtree(path))
	if errors.Is(err, cluster.ErrCompacted) {
		return true, nil
	}
	return false, err
}

// reportGap calls Failed if an entry may have been deleted after revision, in a change that the history lacks. A report covers
// all deletions until then, so partitions that arrive one by one cause only one.
func (r *reconcilerRun) reportGap(ctx context.Context, revision uint64) error {
	now, revision := r.node.Tree(), max(revision, r.gapReported)
	if !r.entries.mayHaveLost(nil, now.Root(), revision) {
		return nil
	}
	missing, err := historyLacks(ctx, r.node, r.entries.root, revision)
	if missing {
		r.gapReported = now.Revision()
		r.cfg.Failed("", fmt.Errorf("%w: deletions may be missing: entries of %q that were deleted before this takeover may get no call, "+
			"so look for what they have left behind: %w", ErrLost, r.entries.String(), cluster.ErrCompacted))
	}
	return err
}

// mayHaveLost reports whether an entry below the item at path may have been deleted after revision. The loss of
// a child modifies its parent, but so does a new child.
func (s entrySet) mayHaveLost(path tree.Path, item tree.Item, revision uint64) bool {
	modified := item.Modified() > revision
	if len(path) < len(s.root) {
		key := s.root[len(path)]
		child, exists := item.Child(key)
		if !exists {
			return modified
		}
		return s.mayHaveLost(path.Child(key), child, revision)
	}
	if modified || s.isMap {
		return modified
	}
	for key, child := range item.Children() {
		if child.Newest() <= revision {
			continue
		}
		at := path.Child(key)
		_, notEntry := s.Path(at.String())
		if notEntry != nil && s.Overlaps(at) && s.mayHaveLost(at, child, revision) {
			return true
		}
	}
	return false
}
