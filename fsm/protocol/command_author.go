package protocol

import (
	"encoding/binary"
	"slices"
)

// MaxAuthorBytes is the maximum length of an author.
const MaxAuthorBytes = 128

// authoredVersion is the version of a command that has its author after the version byte. A command has
// that form on its way to the leader. The log has each run of equal authors once; see EncodeEntryAt.
const authoredVersion = 2

// AppendAuthoredCommand is like [AppendCommand], for a command with an author of at most
// [MaxAuthorBytes]. Unless author is empty, the command requires [StampLevel].
func AppendAuthoredCommand(dst []byte, kind Kind, header Header, author string, body []byte) []byte {
	dst = append(slices.Grow(dst, MaxHeaderBytes+1+len(author)+len(body)), byte(kind), commandVersion)
	if author != "" {
		dst[len(dst)-1] = authoredVersion
		dst = append(append(dst, byte(len(author))), author...)
	}
	dst = binary.AppendUvarint(dst, header.Session)
	dst = binary.AppendUvarint(dst, header.Sequence)
	dst = binary.AppendUvarint(dst, header.Floor)
	return append(dst, body...)
}

// cutAuthor returns the author of an encoded command and all that follows it. ok is false if the
// command has no valid author.
func cutAuthor(command []byte) (author, rest []byte, ok bool) {
	if len(command) < 3 || command[1] != authoredVersion || int(command[2]) > min(MaxAuthorBytes, len(command)-3) {
		return nil, command[min(len(command), 2):], false
	}
	return command[3 : 3+command[2]], command[3+command[2]:], true
}
