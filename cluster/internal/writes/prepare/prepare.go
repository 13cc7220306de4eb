// Package prepare turns a write, as its caller described it, into the command that the cluster can apply now.
//
// One pass over the operations drops duplicates, completes declarations, and omits what the cluster's feature level
// lacks. The pass records where each operation came from, so that the response can name the caller's positions.
// The package is pure: the node supplies the state, and sends the command.
package prepare

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// Write is a write before its preparation, with what earlier attempts to apply it have shown.
type Write struct {
	Command protocol.Transaction
	// Declarations has an element for each protocol.OpDeclare of Command, in order. If it is empty, those operations stay unchanged.
	Declarations []Declaration
	// Groups has the operations that are applied only once, by the position of their marker.
	Groups map[Position]Group
	// NoAdoption drops the declarations that would adopt an existing item without room beyond a limit.
	NoAdoption bool
}

// Declaration is an protocol.OpDeclare whose content depends on the state.
type Declaration interface {
	// Complete returns the declaration, and whether to send it. An error refuses the whole write.
	Complete(*fsm.State) (declare protocol.Declare, send bool, err error)
}

// Prepared is the command for one attempt.
type Prepared struct {
	Command protocol.Transaction
	// Adopts reports that Write.NoAdoption would drop a declaration.
	Adopts bool

	then, otherwise origins
	// guards is the number of conditions that follow those of the caller.
	guards int
}

// Plain reports that the command needs no preparation at the given feature level.
func (w *Write) Plain(level protocol.Level) bool {
	return len(w.Declarations) == 0 && len(w.Groups) == 0 && (level >= protocol.KeepLevel || w.Command.Level() <= max(level, protocol.MinLevel)) &&
		!persists(w.Command.Operations) && !persists(w.Command.Else) && !readsAnyCase(w.Command.Conditions)
}

// Validate checks the command as the caller wrote it, so that an error names the caller's operation and position.
// Duplicates that are skipped in the given state need not be valid. Encoding checks what is sent.
func (w *Write) Validate(state fsm.State) error {
	command := w.Command
	if command.Validate() == nil {
		return nil
	}
	command.Operations, command.Else = w.withoutSkipped(&state, command.Operations, false), w.withoutSkipped(&state, command.Else, true)
	return command.Validate()
}

// withoutSkipped returns a copy of a branch without the operations that are skipped. The others keep their positions.
func (w *Write) withoutSkipped(state *fsm.State, operations []protocol.Operation, inElse bool) []protocol.Operation {
	operations = slices.Clone(operations)
	duplicates := predictor{groups: w.Groups, tree: state.Tree}
	for i := range operations {
		if marker, dropped := duplicates.next(Position{inElse, i}, &operations[i]); dropped {
			operations[i] = placeholder(marker)
		}
	}
	return operations
}

// For returns the command to send in the given state. The error is that of a declaration or a typed query.
func (w *Write) For(state *fsm.State) (Prepared, error) {
	spelling, err := spellingGuards(state, &w.Command)
	if err != nil {
		return Prepared{}, err
	}
	p := pass{groups: w.Groups, pending: w.Declarations, noAdoption: w.NoAdoption, state: state}
	then, err := p.rewrite(w.Command.Operations, false)
	if err != nil {
		return Prepared{}, err
	}
	otherwise, err := p.rewrite(w.Command.Else, true)
	command := w.Command
	if state.Level < protocol.KeepLevel && err == nil {
		l := newLowering(state, &command)
		then, otherwise = l.branch(then), l.branch(otherwise)
		command.Conditions = append(slices.Clip(command.Conditions), l.guards...)
	}
	command.Conditions = append(slices.Clip(command.Conditions), spelling...)
	command.Operations, command.Else = then.operations, otherwise.operations
	guards := len(command.Conditions) - len(w.Command.Conditions)
	return Prepared{Command: command, Adopts: p.adopts, then: then.origins, otherwise: otherwise.origins, guards: guards}, err
}

// pass is the state of one preparation.
type pass struct {
	state  *fsm.State
	groups map[Position]Group
	// pending has the declarations that the pass has not reached.
	pending            []Declaration
	noAdoption, adopts bool
}

// rewrite returns what is sent for one branch of the command.
func (p *pass) rewrite(operations []protocol.Operation, inElse bool) (sent branch, err error) {
	if len(operations) == 0 {
		return sent, nil
	}
	sent.operations = make([]protocol.Operation, 0, len(operations))
	duplicates := predictor{groups: p.groups, tree: p.state.Tree}
	for i, o := range operations {
		marker, dropped := duplicates.next(Position{inElse, i}, &o)
		switch {
		case o.Kind == protocol.OpDeclare && len(p.pending) > 0:
			declare, send, err := p.pending[0].Complete(p.state)
			if err != nil {
				return sent, err
			}
			p.pending = p.pending[1:]
			if adopts := declare.Adopt != 0 && declare.Need == protocol.NeedNone; send && !(adopts && p.noAdoption) {
				sent.add(i, declare.Operation())
				p.adopts = p.adopts || adopts
			}
		case dropped:
			sent.add(i, placeholder(marker))
		default:
			sent.add(i, o)
		}
	}
	if p.state.Level >= protocol.ProtectLevel && persists(sent.operations) {
		protectEntries(p.state, sent.operations)
	}
	return sent, nil
}
