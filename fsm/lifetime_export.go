package fsm

import (
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// allowedInBackup reports whether State.Lasting returns operations of this kind.
func allowedInBackup(k protocol.OperationKind) bool {
	return k == protocol.OpExpire || k == protocol.OpKeepWhile || k == protocol.OpOnLeave || k == protocol.OpDelete || k == protocol.OpQuota || k == protocol.OpDeclare || k == protocol.OpDeleteWhenEmpty
}

// Lasting returns the operations that recreate the state's item lifetimes, declarations and
// quotas on another tree with the same items. Each lease gets its remaining time.
//
// Ephemeral items, and items whose owner is already gone, get a delete operation
// after all lifetimes are set. When the operations are applied, the owning sessions
// may no longer exist, so these items are removed with the usual consequences for
// dependents and on-leave operations.
func (s State) Lasting() []protocol.Operation {
	var lifetimeOps, deletes []protocol.Operation
	all, _ := s.Lives.Get(atRecords)
	declarations, quotas := s.exportDeclarations(func(Declaration) bool { return true }), s.Quotas()
	lifetimeOps = slices.Grow(lifetimeOps, all.Len()+len(declarations)+len(quotas)) // most records have only a lease
	for _, item := range all.Children() {
		held := decodeLifetime(item)
		if held.isSession() || !s.alive(held) {
			continue
		}
		h := s.exportLifetime(item, held)
		lifetimeOps = append(lifetimeOps, h.operations()...)
		if h.orphan || h.session != 0 {
			deletes = append(deletes, protocol.Operation{Kind: protocol.OpDelete, Path: held.path})
		}
	}
	lifetimeOps = append(append(lifetimeOps, declarations...), deletes...)
	for _, quota := range quotas {
		lifetimeOps = append(lifetimeOps, quota.Operation())
	}
	return lifetimeOps
}

// portableLifetime is an item's lifetime in a form that can be applied to another tree.
type portableLifetime struct {
	lifetime
	// remaining is the time left on the item's lease, or 0 if it has none.
	remaining uint64
	// session is the ID of the owning session, or 0. sessionTTL is the TTL of its lease.
	session, sessionTTL uint64
	// rules are the item's OpKeepWhile and OpOnLeave operations.
	rules []protocol.Operation
	// orphan reports that an owner is already gone, so the item's removal is pending.
	orphan bool
}

// exportLifetime converts a lifetime record, given both as an index item and in decoded form.
func (s State) exportLifetime(item tree.Item, of lifetime) portableLifetime {
	h := portableLifetime{lifetime: of}
	if left, ok := of.remaining(s.Clock); ok {
		h.remaining = max(left, 1)
	}
	list, _ := item.Child(fieldOwners)
	for key, created := range list.Children() {
		owner, _ := s.Lives.Get(tree.Path{indexRecords, key})
		by := decodeLifetime(owner)
		id, isSession := strings.CutPrefix(key, sessionPrefix)
		switch {
		case !owner.Exists() || by.created != uint64(created.Value().Int()) || !isSession && !s.alive(by):
			h.orphan = true
		case isSession:
			id, _, _ = strings.Cut(id, "-")
			h.session, _ = strconv.ParseUint(id, 10, 64) // written by sessionKey
			h.sessionTTL = by.ttl
		default:
			h.rules = append(h.rules, protocol.Operation{Kind: protocol.OpKeepWhile, Path: of.path, Keeper: by.path})
		}
	}
	if onLeave, ok := item.Child(fieldOnLeave); ok {
		d := protocol.Decoder{Rest: onLeave.Value().Bytes()} // written by setOnLeave
		h.rules = append(h.rules, protocol.Operation{Kind: protocol.OpOnLeave, Path: of.path, Leave: protocol.ReadList(&d, MaxLeave, protocol.DecodeFlatOperation)})
	}
	return h
}

// operations returns the operations that recreate the lifetime, except for the
// owning session.
func (h portableLifetime) operations() []protocol.Operation {
	if h.remaining == 0 {
		return h.rules
	}
	return append([]protocol.Operation{{Kind: protocol.OpExpire, Path: h.path, Value: tree.IntValue(int64(h.remaining))}}, h.rules...)
}

// alive reports whether the item that l describes is still in the tree.
func (s State) alive(l lifetime) bool {
	item, ok := s.Tree.Get(l.path)
	return ok && item.Created() == l.created
}
