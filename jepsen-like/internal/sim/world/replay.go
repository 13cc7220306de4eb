package world

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// An entry whose version byte is stampedEntry has its time at entryTimeOffset; see docs/internals/formats.md.
const stampedEntry, entryTimeOffset = 2, 5

// authoredCommand is the version byte of a command whose author follows that byte.
const authoredCommand = 2

// stampOf returns the time of a valid stamped entry, and each command's author with its length in front.
func stampOf(entry []byte) (micros int64, authors [][]byte) {
	rest := entry[entryTimeOffset:]
	number := func() uint64 {
		n, size := binary.Uvarint(rest)
		rest = rest[size:]
		return n
	}
	micros = int64(number())
	for range number() {
		commands := number()
		author := rest[:1+int(rest[0])]
		authors, rest = append(authors, slices.Repeat([][]byte{author}, int(commands))...), rest[len(author):]
	}
	return micros, authors
}

// SplitEntry splits an entry into entries of one command each. They keep its time, from which session IDs are
// derived, and their authors, which the audit trail stores.
func SplitEntry(log *raft.Log) (logs []*raft.Log) {
	commands, err := protocol.DecodeEntry(log.Data)
	if log.Type != raft.LogCommand || err != nil {
		return []*raft.Log{log}
	}
	var micros int64
	var authors [][]byte
	if log.Data[0] == stampedEntry {
		micros, authors = stampOf(log.Data)
	}
	for i, command := range commands {
		one := *log
		if one.Data = protocol.EncodeEntry([][]byte{command}); authors != nil {
			one.Data = protocol.EncodeEntryAt(micros, [][]byte{slices.Concat([]byte{command[0], authoredCommand}, authors[i], command[2:])})
		}
		logs = append(logs, &one)
	}
	return logs
}

// DescribeItem returns the value and the metadata of an item.
func DescribeItem(item tree.Item) string {
	if !item.Exists() {
		return " (missing)"
	}
	return fmt.Sprintf(" (%v, created %d, modified %d, version %d)", item.Value(), item.Created(), item.Modified(), item.Version())
}
