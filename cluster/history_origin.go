package cluster

import (
	"context"
	"time"
)

// Origin returns the time and the author of the change that created a revision, as in [ItemChange]. With
// [tree.Item.Created] it tells when and by whom an item was created. It blocks and fails as [Node.TreeAt] does, but
// its cost does not depend on the revision's age.
func (n *Node) Origin(ctx context.Context, revision uint64) (at time.Time, author string, err error) {
	if _, err := n.ReadAt(ctx, revision); err != nil {
		return at, "", err
	}
	ctx, session := n.history.Begin(ctx)
	defer session.End()
	change, err := session.ChangeAt(ctx, revision)
	if err != nil {
		return at, "", &Error{Operation: "read", Err: err}
	}
	if change.Time != 0 {
		at = time.UnixMicro(change.Time).UTC()
	}
	return at, change.Author, nil
}
