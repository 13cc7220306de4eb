package revert

import (
	"context"
	"fmt"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A queue and its dead letters at another path belong together. If only one of them is at or below the reverted path,
// the revert also writes to the other.

// outsideWrite is what a revert does at or below one path of Plan.Elsewhere.
type outsideWrite struct {
	path       tree.Path
	operations []protocol.Operation
}

func (p *Plan) addOutside(path tree.Path, operations ...protocol.Operation) {
	if len(operations) > 0 {
		p.Elsewhere, p.outside = append(p.Elsewhere, path), append(p.outside, outsideWrite{path, operations})
	}
}

// outsideOperations returns the operations for the paths that the caller has left in Elsewhere, and an
// estimate of the memory that they add.
func (p *Plan) outsideOperations() (operations []protocol.Operation, growth uint64) {
	allowed, added := newPathSet(p.Elsewhere), tree.New().Edit()
	for _, w := range p.outside {
		if allowed.has(w.path) {
			operations = append(operations, w.operations...)
		}
	}
	for _, o := range operations {
		if o.Kind == protocol.OpInsert || o.Kind == protocol.OpReplace {
			_ = added.Set(o.Path, o.Value) // a tree has had this item
			item, _ := added.Get(o.Path)
			growth += uint64(item.Memory())
		}
	}
	return operations, growth
}

// submitOutside follows a prepared revert, which can change only its own path.
func (p *Plan) submitOutside(ctx context.Context, reverted protocol.Answer) (protocol.Answer, error) {
	operations, growth := p.outsideOperations()
	if len(operations) == 0 {
		return reverted, nil
	}
	answer, err := p.reverter.submitStaged(ctx, protocol.Transaction{Operations: operations}, growth)
	if err == nil {
		err = answer.Code.Err()
	}
	if err != nil { // any other error would mean that nothing was applied
		return protocol.Answer{}, fmt.Errorf("%w: revision %d has reverted the path, but the write to %v has failed, so check the dead letters there: %v",
			errs.ErrOutcomeUnknown, reverted.Revision, p.Elsewhere, err)
	}
	return answer, nil
}

// rewindLetters takes the dead letters of the reverted queue back to the past, where they are outside its path.
func (p *Plan) rewindLetters(ctx context.Context, session *history.Session, now *tree.Tree) error {
	returning := owned.Stores(p.New)
	stores := slices.DeleteFunc(append(owned.Stores(p.Old), returning...), func(store tree.Path) bool { return store.HasPrefix(p.Path) })
	if len(stores) == 0 {
		return nil
	}
	slices.SortFunc(stores, slices.Compare)
	stores = slices.CompactFunc(stores, tree.Path.Equal)
	draft, err := session.Rewind(ctx, p.Past, history.Scope(slices.Clone(stores)), nil) // it stays reserved until the job ends
	if err != nil {
		return err
	}
	past := draft.Extract(p.Past)
	own := func(letter tree.Item) bool { return len(p.Path) > 0 && owned.QueueOf(letter).Equal(p.Path) }
	for _, store := range stores {
		var operations []protocol.Operation
		old, _ := past.Get(store)
		current, _ := now.Get(store)
		if slices.ContainsFunc(returning, store.Equal) && takesChildren(now, store) {
			for key, letter := range old.Children() {
				if other, exists := current.Child(key); own(letter) && !exists {
					operations = append(operations, protocol.Operation{Kind: protocol.OpInsert, Path: store.Child(key), Value: letter.Value()})
				} else if own(letter) && own(other) && !letter.Value().Equal(other.Value()) {
					operations = append(operations, protocol.Operation{Kind: protocol.OpReplace, Path: store.Child(key), Value: letter.Value()})
				}
			}
		}
		for key, letter := range current.Children() {
			if _, existed := old.Child(key); own(letter) && !existed {
				operations = append(operations, protocol.Operation{Kind: protocol.OpDelete, Path: store.Child(key)})
			}
		}
		p.addOutside(store, operations...)
	}
	return nil
}

// pointToLetters gives the queues outside the path their pointers to the dead letters that come back. Data may
// look like a letter, so its queue must be declared, or have disappeared with its pointer.
func (p *Plan) pointToLetters(w *recipeWork) {
	seen := pathSet{}
	w.lettersOnlyIn(p.target, w.state.Tree, func(at tree.Path, _ tree.Item, queue tree.Path) {
		store := at[:len(at)-1]
		pointer := queue.Child(owned.PointerKey(store))
		if seen.has(pointer) || pointer.HasPrefix(p.Path) {
			return
		}
		seen.add(pointer)
		item, exists := w.state.Tree.Get(queue)
		if _, occupied := w.state.Tree.Get(pointer); occupied || !takesChildren(w.state.Tree, queue) {
			return
		}
		operations := []protocol.Operation{
			{Kind: protocol.OpInsert, Path: pointer, Value: tree.StringValue(store.String())},
			{Kind: protocol.OpKeepWhile, Path: pointer, Keeper: store},
		}
		if !exists && w.lostPointer.has(queue) {
			cleanup := protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: queue}
			p.addOutside(queue, append(operations, cleanup, protocol.Declare{Declaration: queueAt(queue), Optional: true}.Operation())...)
		} else if d, _ := w.state.Declared(queue); owned.CompareDeclarations(d, queueAt(queue)) == 0 && !slices.ContainsFunc(owned.Stores(item), store.Equal) {
			p.addOutside(queue, operations...)
		}
	})
}

func queueAt(path tree.Path) protocol.Declaration {
	return protocol.Declaration{Path: path, Kind: "queue", Class: protocol.ClassProgress}
}

// takesChildren reports whether a child can be inserted at path without displacing data.
func takesChildren(t *tree.Tree, path tree.Path) bool {
	for n := range path {
		if item, exists := t.Get(path[:n+1]); exists && item.Kind() != tree.Object {
			return false
		}
	}
	return true
}
