package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

// staleUpdate shows in six steps that a stale update cannot recreate a removed item. Existence is
// checked when the update is applied from the log, after the removal, and not against the sender's
// local tree. Every replica therefore reaches the same result without coordination.
func (s *demoCluster) staleUpdate(ctx context.Context) error {
	first, second := s.nodes[0], s.nodes[1]
	user := tree.Path{"users", "anna"}
	s.title("A stale update is rejected")

	revision, err := first.client.Insert(ctx, user, map[string]any{"name": "Anna", "age": 41})
	if err != nil {
		return fmt.Errorf("insert of %s: %w", user, err)
	}
	s.printf("1) Node %s inserts %s: revision %d.", first.id, user, revision)

	shown, err := second.client.Get(ctx, user, client.AtRevision(revision))
	if err != nil {
		return err
	}
	s.printf("2) Node %s reads %s and shows it in a form.", second.id, shown.Value)

	if revision, err = first.client.Remove(ctx, user); err != nil {
		return fmt.Errorf("remove of %s: %w", user, err)
	}
	s.printf("3) Node %s removes %s: revision %d. The form still shows the user.", first.id, user, revision)

	// Every node's tree must be unchanged at the end.
	before, err := s.awaitConvergence(ctx)
	if err != nil {
		return err
	}
	s.printf("4) Node %s saves the form without reading again: an update with age 42.", second.id)
	_, err = second.client.Update(ctx, user, map[string]any{"age": 42})
	s.check(errors.Is(err, client.ErrNotFound), "5) The update is ordered after the removal, so it is rejected: %v.", err)
	after, err := s.awaitConvergence(ctx)
	if err != nil {
		return err
	}
	s.printf("   A digest is a hash of the whole tree: equal digests mean equal trees.")
	for _, v := range after {
		s.printf("   %s", v)
	}
	unchanged := slices.EqualFunc(before, after, treeState.sameTree)
	s.check(unchanged, "6) No node's tree has changed: revisions and digests are the same as before the update.")
	return nil
}
