package cluster

import (
	"errors"
	"fmt"
	"slices"

	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Transaction is an if/then/else write for [Node.Decide], like etcd's Txn.
type Transaction struct {
	// If lists the conditions. They are evaluated before any operation, together
	// with the conditions of the operations in Then.
	If []Condition
	// Then lists the operations to apply if all conditions hold.
	Then []Op
	// Else lists the operations to apply otherwise; they cannot have conditions of
	// their own. If Else is nil, a failed condition is an error. If it is empty but
	// not nil, a failed condition only sets Result.Else.
	Else []Op
}

// Result is the result of a successful write.
type Result struct {
	// Revision is the tree's revision after the write, which is new only if the
	// write changed something. The local node has reached it when the call returns.
	Revision uint64
	// Else reports whether the Else branch of a Transaction was applied.
	Else bool
	// values holds the operations' results, without trailing nulls.
	values []tree.Value
}

// Values returns a copy of the values returned by the applied operations, in order;
// see [Result.Value]. Trailing nulls are omitted, so the slice may be shorter than
// the list of operations.
func (r Result) Values() []tree.Value { return slices.Clone(r.values) }

// Value returns the value returned by the operation with the given zero-based index
// in the applied branch, such as the sum of an [Add] or the key of a [Create]. It
// returns null if the operation has no result or the index is out of range.
func (r Result) Value(place int) tree.Value {
	if place < 0 || place >= len(r.values) {
		return tree.NullValue()
	}
	return r.values[place]
}

// Try is a dry run: it applies the transaction to the given tree, without a
// cluster, and returns the resulting tree and the result. The input tree is not
// modified. A tree carries no leases, dependencies or [OnLeave] operations, so
// existing ones have no effect, and [Declare] never fails. The errors are those of [Node.Decide] that depend
// on the input or the tree.
func (t Transaction) Try(on *tree.Tree) (*tree.Tree, Result, error) {
	w, err := t.unprepared()
	if err != nil {
		return on, Result{}, writeError(w.Command.Operations, err)
	}
	w.Declarations = nil // a tree has no declarations to complete them from
	for {
		prepared, err := w.For(&fsm.State{Tree: on, Level: protocol.KnownLevel})
		if err == nil {
			err = prepared.Command.Validate()
		}
		if err != nil {
			return on, Result{}, writeError(w.Command.Operations, err)
		}
		for _, branch := range [...][]protocol.Operation{prepared.Command.Operations, prepared.Command.Else} {
			for i, o := range branch {
				if declare, ok := o.Declare(); ok {
					declare.Optional = true
					branch[i] = declare.Operation()
				}
			}
		}
		draft := fsm.NewDraft(on)
		if answer := prepared.Original(draft.Apply(prepared.Command)); !w.Mispredicted(answer) {
			result, err := t.result(answer, w.Command)
			return draft.Tree(), result, err
		}
	}
}

// unprepared returns the command with its declarations and its results of [Once]. The error is that of command.
func (t Transaction) unprepared() (w prepare.Write, err error) {
	w.Command, err = t.command()
	for branch, ops := range [...][]Op{t.Then, t.Else} {
		for i := range ops {
			if op := &ops[i]; op.declaration != nil {
				w.Declarations = append(w.Declarations, op.declaration)
			} else if op.guards > 0 {
				if w.Groups == nil {
					w.Groups = map[prepare.Position]prepare.Group{}
				}
				w.Groups[prepare.Position{Else: branch == 1, Index: i}] = prepare.Group{Guarded: op.guards}
			}
		}
	}
	return w, err
}

// conditions returns all conditions in the order of their evaluation.
func (t Transaction) conditions() (all []Condition) {
	t.visitConditions(func(c *Condition) { all = append(all, *c) })
	return all
}

// visitConditions visits all conditions in the order of their evaluation.
func (t Transaction) visitConditions(visit func(*Condition)) {
	for _, hasFailure := range [...]bool{true, false} {
		visitSome := func(conditions []Condition) {
			for i := range conditions {
				if (conditions[i].failure != nil) == hasFailure {
					visit(&conditions[i])
				}
			}
		}
		visitSome(t.If)
		for i := range t.Then {
			visitSome(t.Then[i].conditions)
		}
	}
}

// declarations returns the declarations of the operations, in order.
func (t Transaction) declarations() (declared []*declaration) {
	for _, branch := range [...][]Op{t.Then, t.Else} {
		for _, op := range branch {
			if op.declaration != nil {
				declared = append(declared, op.declaration)
			}
		}
	}
	return declared
}

// result is like resultOf for the transaction's command, and adds the error of [Condition.FailWith].
func (t Transaction) result(answer protocol.Answer, command protocol.Transaction) (Result, error) {
	result, err := resultOf(answer, command)
	at := int(answer.At) - 1
	if failed, ok := err.(*Error); ok && at >= 0 && at < len(command.Conditions) && answer.Code != protocol.CodeTooLarge {
		if failure := t.conditions()[at].failure; failure != nil {
			failed.Err = fmt.Errorf("%w: %w", failure, failed.Err)
		}
	}
	return result, err
}

// command converts the transaction to its form in the log. The error lists the
// values that could not be converted.
func (t Transaction) command() (command protocol.Transaction, err error) {
	var problems []error
	note := func(problem error) {
		if problem != nil {
			problems = append(problems, problem)
		}
	}
	conditions := 0
	t.visitConditions(func(*Condition) { conditions++ })
	command.Conditions, command.Operations = slices.Grow(command.Conditions, conditions), slices.Grow(command.Operations, len(t.Then))
	t.visitConditions(func(c *Condition) {
		command.Conditions = append(command.Conditions, c.condition)
		note(c.err)
	})
	for _, op := range t.Then {
		command.Operations = append(command.Operations, op.operation)
		note(op.err)
	}
	command.HasElse = t.Else != nil
	for _, op := range t.Else {
		command.Else = append(command.Else, op.operation)
		note(op.err)
		if len(op.conditions) > 0 {
			note(fmt.Errorf("%w: %v in Else cannot have conditions", ErrInvalid, op.operation.Kind))
		}
	}
	return command, errors.Join(problems...)
}
