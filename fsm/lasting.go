package fsm

import (
	"strings"

	"example.com/gstate/tree"
)

// lasting reports whether State.Lasting gives operations of this kind.
func (k OperationKind) lasting() bool {
	return k == OpExpire || k == OpKeepWhile || k == OpOnLeave || k == OpDelete || k == OpQuota
}

// Lasting returns the operations that recreate the state's item lifetimes and
// quotas on another tree with the same items. Each lease gets its remaining time.
//
// Ephemeral items, and items whose owner is already gone, get a delete operation
// after all lifetimes are set. When the operations are applied, the owning sessions
// may no longer exist, so these items are removed with the usual consequences for
// dependents and on-leave operations.
func (s State) Lasting() []Operation {
	var lives, gone []Operation
	all, _ := s.Lives.Get(atLives)
	for _, item := range all.Children() {
		held := lifeOf(item)
		if held.isSession() || !s.alive(held) {
			continue
		}
		if left, ok := held.left(s.Clock); ok {
			lives = append(lives, Operation{Kind: OpExpire, Path: held.path, Value: tree.IntValue(int64(max(left, 1)))})
		}
		keepers, free := s.keepers(item, held)
		lives = append(lives, keepers...)
		if !free {
			gone = append(gone, Operation{Kind: OpDelete, Path: held.path})
		}
		if leave, ok := item.Child(lifeLeave); ok {
			d := decoder{rest: leave.Value().Bytes()} // as it was written
			lives = append(lives, Operation{Kind: OpOnLeave, Path: held.path, Leave: decodeList(&d, MaxLeave, decodePlain)})
		}
	}
	lives = append(lives, gone...)
	for _, quota := range s.Quotas() {
		lives = append(lives, Operation{Kind: OpQuota, Path: quota.Path, Value: quota.Value()})
	}
	return lives
}

// keepers returns the OpKeepWhile operations that recreate an item's owners. The
// result free is false if an owner is a session or is already gone, in which case a
// restore must remove the item.
func (s State) keepers(item tree.Item, kept life) (operations []Operation, free bool) {
	list, _ := item.Child(lifeKeepers)
	free = true
	for key, created := range list.Children() {
		keeper, _ := s.Lives.Get(tree.Path{livesOf, key})
		by := lifeOf(keeper)
		if strings.HasPrefix(key, sessionPrefix) || !keeper.Exists() || by.created != uint64(created.Value().Int()) || !s.alive(by) {
			free = false
			continue
		}
		operations = append(operations, Operation{Kind: OpKeepWhile, Path: kept.path, Keeper: by.path})
	}
	return operations, free
}

// alive reports whether the item that l describes is still in the tree.
func (s State) alive(l life) bool {
	item, ok := s.Tree.Get(l.path)
	return ok && item.Created() == l.created
}
