package cluster

import (
	"context"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// expandPuts rewrites the puts of a command with older operations while the cluster does
// not support fsm.OpPut, so that Put works during an upgrade. It leaves an invalid command
// unchanged, so that the error describes what the caller wrote.
func (n *Node) expandPuts(ctx context.Context, command fsm.Transaction) fsm.Transaction {
	if !hasPut(command.Operations) && !hasPut(command.Else) {
		return command
	}
	level := n.applied.State().Level
	if len(command.Operations)+len(command.Else) > 1 {
		// Expansion could take the write past a limit, so a new cluster gets time to raise its level.
		level = n.levels.Initialized(ctx)
	}
	if level >= fsm.PutLevel || command.Validate() != nil {
		return command
	}
	command.Operations, command.Else = withoutPuts(command.Operations), withoutPuts(command.Else)
	return command
}

func hasPut(operations []fsm.Operation) bool {
	return slices.ContainsFunc(operations, func(o fsm.Operation) bool { return o.Kind == fsm.OpPut || hasPut(o.Leave) })
}

// expandsToTwo reports whether o is a put that a single set cannot express. A set overwrites
// with every value but an object.
func expandsToTwo(o fsm.Operation) bool { return o.Kind == fsm.OpPut && o.Value.Kind() == tree.Object }

// withoutPuts returns equivalent operations of feature level 0.
func withoutPuts(operations []fsm.Operation) (expanded []fsm.Operation) {
	for _, o := range operations {
		switch {
		case expandsToTwo(o):
			// Replace needs an existing item. Setting an empty object creates one if it is
			// missing, and leaves an existing object unchanged.
			expanded = append(expanded, fsm.Operation{Kind: fsm.OpSet, Path: o.Path, Value: tree.ObjectValue(nil)})
			o.Kind = fsm.OpReplace
		case o.Kind == fsm.OpPut:
			o.Kind = fsm.OpSet
		}
		o.Leave = withoutPuts(o.Leave)
		expanded = append(expanded, o)
	}
	return expanded
}

// collapsePuts converts the positions in the response to an expanded command to those of the
// original command.
func collapsePuts(answer fsm.Answer, expanded, original fsm.Transaction) fsm.Answer {
	sent, operations := expanded.Operations, original.Operations
	if answer.Else {
		sent, operations = expanded.Else, original.Else
	}
	if len(sent) == len(operations) {
		return answer
	}
	// The results of a rejected command describe a limit, and have no positions.
	positional := answer.Code == fsm.CodeOK
	answer.Results = slices.Clone(answer.Results)
	for i, o := range operations {
		if !expandsToTwo(o) {
			continue
		}
		if int(answer.At) > len(original.Conditions)+i+1 {
			answer.At--
		}
		if positional && i < len(answer.Results) {
			answer.Results = slices.Delete(answer.Results, i, i+1)
		}
	}
	return answer
}
