// Package protocol defines the commands in gstate's Raft log and their results. It has everything that is
// known about a command without a state: its encoding, its validation, its cost, the most memory that it
// can add, and the feature level that it needs. Package fsm applies the commands.
//
// # What a program uses
//
// A program does not import this package. It uses package cluster, which has aliases for these types.
// Their fields and methods are documented here:
//
//   - [Error] says why a write was rejected, and [QuotaError] which quota it exceeded.
//   - [Quota] limits a subtree, and [Usage] is what the subtree uses.
//   - [Settings] holds the settings of the cluster.
//   - [Declaration] and [Class] describe the paths of recipes.
//
// # What only gstate uses
//
// All other names are exported for gstate's own packages, and can change in any release.
//
// A write is encoded like this:
//
//	body, err := protocol.EncodeBody(protocol.Transaction{Operations: operations})
//	header := protocol.Header{Session: session, Sequence: 7, Floor: 5}
//	command := protocol.AppendCommand(nil, protocol.KindApply, header, body)
//	entry := protocol.EncodeEntry([][]byte{command})
//
// An entry is a batch of commands, not a transaction: each [Command] is applied in order and gets its
// own [Answer]. The functions are deterministic and safe for concurrent use.
//
// In the repository, docs/internals/formats.md describes the encodings and feature levels.
package protocol
