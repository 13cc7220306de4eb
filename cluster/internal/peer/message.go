package peer

import (
	"encoding/binary"
	"fmt"
	"runtime/debug"
	"sync"
	"unicode/utf8"

	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// The RPCs between members. A kind's number is never reused and its body format never changes; a
// new format needs a new kind. Numbers are encoded as shortest-form uvarints, and booleans as 0 or
// 1. Kinds marked * are also served to peers that have not joined.
//
//	kind              request                    response
//	KindForward       commands (fsm.AppendList)  a status byte; after success the entry's index,
//	                                             its term and fsm.AppendAnswers, else an error text
//	KindReadIndex     empty                      read index
//	KindTerm          empty                      current term
//	KindCommitted     an entry's index and term  empty
//	KindLevel         empty                      feature level
//	KindCheckpoint    empty                      last checkpoint (fsm.AppendCheckpoint)
//	KindJoin *        bootstrap.JoinRequest      bootstrap.JoinResponse, both as JSON
//	KindChange        reconfig.Change, as JSON   reconfig.Result, as JSON
//	KindProgress      empty                      applied index, willing to vote
//	KindMember        the sender's address       whether the sender is a member
//	KindReport        empty                      role, term, ready, revision, items, disk low,
//	                                             writes, write time in microseconds
//	KindLivenessPoll  empty                      none until the receiver stops
//	KindFailover      last log index and term    empty to agree, or an error with the objection
//	KindHasLog        empty (sender has no log)  whether any member is known to have a log
//	KindInstance *    member ID                  a random token; empty if the receiver has another ID
//	KindReadInTerm    the sender's term          read index
//	KindMemory        voters' budgets, as JSON   the receiver's memory budget
//	KindOrigin *      member ID                  its cluster, as JSON; zero if the receiver has another ID
//	KindVersion       empty                      highest known feature level, then the module version
//	KindHistory       revision, offset, size     whether the receiver has that change, its oldest revision,
//	                                             the size of the change's segment, then a part of it
//	KindMirrors       empty                      the receiver's mirrors (mirror.Report), as JSON
//	KindDiskFull      empty (its disk is full)   empty
//	KindIdentity      empty                      the receiver's identity (package bootid), or empty
//	KindBackup        empty                      the last automatic backup, as JSON
//	KindQuorum        voters' IDs, as JSON       empty if the receiver reaches a quorum without them, else an error
//
// cluster/assemble.go assigns each kind its handler.
const (
	KindForward      transport.Kind = 1
	KindReadIndex    transport.Kind = 2
	KindTerm         transport.Kind = 3
	KindCommitted    transport.Kind = 4
	KindLevel        transport.Kind = 5
	KindCheckpoint   transport.Kind = 6
	KindJoin         transport.Kind = 8
	KindChange       transport.Kind = 9
	KindProgress     transport.Kind = 10
	KindMember       transport.Kind = 11
	KindReport       transport.Kind = 12
	KindLivenessPoll transport.Kind = 13
	KindFailover     transport.Kind = 14
	KindHasLog       transport.Kind = 15
	KindInstance     transport.Kind = 16
	KindReadInTerm   transport.Kind = 17
	KindMemory       transport.Kind = 20
	KindOrigin       transport.Kind = 24
	KindVersion      transport.Kind = 28
	KindHistory      transport.Kind = 29
	KindMirrors      transport.Kind = 30
	KindDiskFull     transport.Kind = 31
	KindIdentity     transport.Kind = 36
	KindBackup       transport.Kind = 40
	KindQuorum       transport.Kind = 41
)

// EncodeNumbers encodes the numbers as consecutive uvarints.
func EncodeNumbers(numbers ...uint64) []byte {
	var body []byte
	for _, number := range numbers {
		body = binary.AppendUvarint(body, number)
	}
	return body
}

// DecodeNumbers is the inverse of EncodeNumbers. It rejects trailing bytes.
func DecodeNumbers(body []byte, numbers ...*uint64) error {
	rest, err := ConsumeNumbers(body, numbers...)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: peer message has %d trailing bytes", tree.ErrCorrupt, len(rest))
	}
	return err
}

// ConsumeNumbers decodes numbers from the front of body and returns the rest.
func ConsumeNumbers(body []byte, numbers ...*uint64) (rest []byte, err error) {
	for _, number := range numbers {
		value, size := binary.Uvarint(body)
		if size <= 0 || size > 1 && body[size-1] == 0 {
			return nil, fmt.Errorf("%w: peer message has a missing or malformed number", tree.ErrCorrupt)
		}
		*number, body = value, body[size:]
	}
	return body, nil
}

// Flag returns 1 for true and 0 for false.
func Flag(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

const (
	modulePath = "example.com/gstate"
	// unversioned is what the Go toolchain records for a build outside version control.
	unversioned = "(devel)"
	// maxVersionBytes bounds the text that a peer can put into a health report.
	maxVersionBytes = 256
)

// ModuleVersion returns the version of the gstate module in this program.
var ModuleVersion = sync.OnceValue(func() string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return unversioned
	}
	return moduleVersion(build)
})

// moduleVersion finds gstate in a build, either as the main module or as a dependency of a service.
func moduleVersion(build *debug.BuildInfo) string {
	for _, module := range append([]*debug.Module{&build.Main}, build.Deps...) {
		if module.Path != modulePath {
			continue
		}
		if module.Replace != nil {
			module = module.Replace
		}
		if module.Version != "" {
			return module.Version
		}
	}
	return unversioned
}

// EncodeVersion returns the response to KindVersion.
func EncodeVersion(knownLevel uint64, version string) []byte {
	return append(EncodeNumbers(knownLevel), version...)
}

// DecodeVersion is the inverse of EncodeVersion. It returns zero values with an error.
func DecodeVersion(body []byte) (knownLevel uint64, version string, err error) {
	text, err := ConsumeNumbers(body, &knownLevel)
	if err != nil {
		return 0, "", err
	}
	if len(text) > maxVersionBytes || !utf8.Valid(text) {
		return 0, "", fmt.Errorf("%w: a peer's version must be at most %d bytes of UTF-8", tree.ErrCorrupt, maxVersionBytes)
	}
	return knownLevel, string(text), nil
}
