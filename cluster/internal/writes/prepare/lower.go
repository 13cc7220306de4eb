package prepare

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Below protocol.KeepLevel the members do not know Operation.Keeps, so this node works out what a put keeps. If that is anything,
// it sends a put or a delete for each other child. Its state can be stale, so it adds conditions that the record still has the
// same children, and prepares the write again if one fails.
//
// No such condition can be added for an on-leave operation, or to a command with an else branch, which its failure would select.
// There the put of a plain struct always writes each field, and deletes only the other children that the node knows.

// lowering rewrites one command for a cluster below protocol.KeepLevel.
type lowering struct {
	state *fsm.State
	// unguarded reports that the command has an else branch.
	unguarded bool
	// guards has the added conditions, and guarded the paths that need no further one.
	guards  []protocol.Condition
	guarded map[string]bool
}

func newLowering(state *fsm.State, command *protocol.Transaction) *lowering {
	l := &lowering{state: state, unguarded: command.HasElse, guarded: map[string]bool{}}
	for _, c := range command.Conditions {
		_, exists := state.Tree.Get(c.Path)
		if c.Kind == protocol.CondMissing && !exists || c.Kind == protocol.CondUnmodified && c.Revision <= state.Tree.Revision() {
			l.guarded[c.Path.String()] = true
		}
	}
	return l
}

// branch returns b without the fields that older members do not know.
func (l *lowering) branch(b branch) (sent branch) {
	view, applied := fsm.NewView(l.state.Tree), 0 // earlier operations can add a collection, or delete the record
	for i, o := range b.operations {
		origin := i
		if b.origins != nil {
			origin = b.origins[i]
		}
		o.Leave = l.onLeave(o.Leave)
		steps := []protocol.Operation{o}
		if o.Keeps.Any() {
			for ; applied < len(sent.operations); applied++ {
				if earlier := sent.operations[applied]; earlier.Kind != protocol.OpDeclare && !earlier.OfWritten() {
					view.Apply(protocol.Transaction{Operations: []protocol.Operation{earlier}}) // a failure fails the command too
				}
			}
			record, _ := view.Tree().Get(o.Path)
			steps = l.put(o, record, l.unguarded)
			if !l.unguarded {
				l.guardPut(o, record, steps)
			}
		}
		for _, step := range steps {
			sent.add(origin, l.stripped(step))
		}
	}
	return sent
}

// onLeave lowers a list of on-leave operations. If writing each field would exceed the limit of that list, it does so
// only for the records that have something to keep now.
func (l *lowering) onLeave(operations []protocol.Operation) (sent []protocol.Operation) {
	for _, alwaysByField := range [...]bool{true, false} {
		sent = nil
		for _, o := range operations {
			record, _ := l.state.Tree.Get(o.Path)
			for _, step := range l.put(o, record, alwaysByField) {
				sent = append(sent, l.stripped(step))
			}
		}
		if len(sent) <= protocol.MaxLeave {
			break
		}
	}
	return sent
}

func (l *lowering) stripped(o protocol.Operation) protocol.Operation {
	o.Keeps, o.Omitted = 0, nil
	if l.state.Level < protocol.ProtectLevel {
		o.Protected, o.Spares = 0, 0
	}
	return o
}

// put returns the operations that have the effect of o on record. With alwaysByField, they also keep
// the collections that record does not have yet.
func (l *lowering) put(o protocol.Operation, record tree.Item, alwaysByField bool) []protocol.Operation {
	steps, keeps := l.state.Steps(&o, record)
	// The merge of an empty object changes nothing, but makes the record the item that a following TTL refers to.
	touch := protocol.Operation{Kind: protocol.OpSet, Path: o.Path, Value: tree.ObjectValue(nil), Protected: uint8(max(len(o.Path)-1, 0))}
	if alwaysByField && o.Keeps == protocol.KeepObjects && o.Value.Kind() == tree.Object && (!record.Exists() || fsm.IsRecord(record)) {
		if !keeps {
			steps = allSteps(o, record)
		}
		for _, name := range o.Omitted {
			_, known := record.Child(name)
			if !known {
				steps = append(steps, protocol.Operation{Kind: protocol.OpDelete, Path: o.Path.Child(name)})
			}
		}
		steps = slices.DeleteFunc(steps, func(step protocol.Operation) bool {
			return len(step.Path) == len(o.Path)+1 && mayBecomeCollection(o, record, step.Path[len(o.Path)])
		})
		return slices.Concat([]protocol.Operation{touch}, steps, []protocol.Operation{touch})
	}
	if !keeps {
		return []protocol.Operation{o}
	}
	return append(steps, touch)
}

// allSteps is fsm.State.Steps for a put that keeps nothing of record.
func allSteps(o protocol.Operation, record tree.Item) (steps []protocol.Operation) {
	for key := range record.Children() {
		_, written := o.Value.Get(key)
		if !written {
			steps = append(steps, protocol.Operation{Kind: protocol.OpDelete, Path: o.Path.Child(key)})
		}
	}
	for key, member := range o.Value.Members() {
		steps = append(steps, protocol.Operation{Kind: protocol.OpPut, Path: o.Path.Child(key), Value: member})
	}
	return steps
}

// mayBecomeCollection reports whether record has an empty child, which is no field of o, at key. Its first entry would
// not change the record's own revision.
func mayBecomeCollection(o protocol.Operation, record tree.Item, key string) bool {
	child, exists := record.Child(key)
	_, written := o.Value.Get(key)
	return exists && !written && child.Len() == 0 && (child.Kind() == tree.Object || child.Kind() == tree.Null) && !fsm.IsField(o.Omitted, key)
}

// guardPut adds the conditions under which steps have the effect of o. record is the item after the command's
// earlier operations, which can have emptied a collection.
func (l *lowering) guardPut(o protocol.Operation, record tree.Item, steps []protocol.Operation) {
	l.guard(o.Path)
	for key := range record.Children() {
		if mayBecomeCollection(o, record, key) {
			l.guard(o.Path.Child(key))
		}
	}
	for _, step := range steps {
		if len(step.Path) > len(o.Path)+1 { // a field that contains a recipe
			l.guard(step.Path[:len(step.Path)-1])
		}
	}
}

// guard requires that the item at path keeps its children, or stays missing.
func (l *lowering) guard(path tree.Path) {
	name := path.String()
	if l.guarded[name] {
		return
	}
	c := protocol.Condition{Kind: protocol.CondMissing, Path: path}
	_, exists := l.state.Tree.Get(path)
	if exists {
		c.Kind, c.Revision = protocol.CondItemUnmodified, l.state.Tree.Revision()
	}
	l.guards, l.guarded[name] = append(l.guards, c), true
}

// Outdated reports whether the response to the prepared command rejects a condition that the preparation has added.
// The write must then be prepared again.
func (p *Prepared) Outdated(answer protocol.Answer) bool {
	at := failedIndex(answer, &p.Command)
	return -p.guards <= at && at < 0 && (answer.Code == protocol.CodeConflict || answer.Code == protocol.CodeExists || answer.Code == protocol.CodeNotFound)
}
