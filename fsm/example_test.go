package fsm_test

import (
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Two nodes insert at the same path. The example omits Raft, which would order their commands.
func Example() {
	machine := fsm.New(nil)
	open := protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)
	sessions := apply(machine, 1, open, open)

	operations := []protocol.Operation{{Kind: protocol.OpInsert, Path: tree.Path{"lock"}, Value: tree.StringValue("held")}}
	transaction := protocol.Transaction{Operations: operations}
	body, err := protocol.EncodeBody(transaction)
	if err != nil {
		fmt.Println(err)
		return
	}
	var commands [][]byte
	for _, opened := range sessions {
		header := protocol.Header{Session: opened.Detail, Sequence: 1, Floor: 1}
		commands = append(commands, protocol.AppendCommand(nil, protocol.KindApply, header, body))
	}
	for _, answer := range apply(machine, 2, commands...) {
		fmt.Println(answer.Explain(transaction))
	}
	// The first node lost the response and retries.
	fmt.Println(apply(machine, 3, commands[0])[0].Explain(transaction))
	fmt.Println(machine.State().Tree.Revision())
	// Output:
	// <nil>
	// insert lock: item exists (revision 1)
	// <nil>
	// 1
}

// apply applies one entry and returns the results of its commands.
func apply(machine *fsm.Machine, index uint64, commands ...[]byte) []protocol.Answer {
	log := &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: protocol.EncodeEntry(commands)}
	return machine.Apply(log).(fsm.Applied).Answers
}
