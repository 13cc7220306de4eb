package cluster

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A cursor of package tree, which has version 1, is a position in a list. Page.Next wraps it together with the lowest
// revision of the list's pages. The rows of a feed have plain positions, because they must not change with the revision.

const (
	listCursorVersion = 2
	// listCursorHeader is the size of the version and the checksum.
	listCursorHeader = 1 + crc32.Size
)

// listCursor is the content of Search.After or Page.Next.
type listCursor struct {
	// position is a cursor of package tree.
	position string
	// lowest is the lowest revision of the earlier pages, if hasLowest is set.
	lowest    uint64
	hasLowest bool
}

// parseListCursor takes any text that is not a valid cursor of version 2 for a position, which package tree then checks.
func parseListCursor(text string) listCursor {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) < listCursorHeader || data[0] != listCursorVersion {
		return listCursor{position: text}
	}
	lowest, n := binary.Uvarint(data[listCursorHeader:])
	c := listCursor{base64.RawURLEncoding.EncodeToString(data[listCursorHeader+max(n, 0):]), lowest, true}
	if c.String() != text {
		return listCursor{position: text}
	}
	return c
}

// String returns the encoded cursor, which is "" at the end of a list.
func (c listCursor) String() string {
	if !c.hasLowest || c.position == "" {
		return c.position
	}
	body := binary.AppendUvarint(nil, c.lowest)
	body, _ = base64.RawURLEncoding.AppendDecode(body, []byte(c.position)) // package tree has encoded it
	header := binary.BigEndian.AppendUint32([]byte{listCursorVersion}, crc32.ChecksumIEEE(body))
	return base64.RawURLEncoding.EncodeToString(append(header, body...))
}

// inTree returns the search in the form of package tree.
func (search Search) inTree() tree.Search {
	search.After = parseListCursor(search.After).position
	return tree.Search(search)
}

// continued returns Page.Next and Page.Revision for a page that was read at revision and ends at position. node may be nil.
func (search Search) continued(node *Node, revision uint64, position string) (next string, lowest uint64) {
	c := parseListCursor(search.After)
	if c.hasLowest {
		revision = min(revision, c.lowest)
	}
	// Below that level, the next page may be read on a node that knows only positions.
	carries := c.hasLowest || node == nil || node.applied.Level() >= protocol.ListCursorLevel
	return listCursor{position, revision, carries}.String(), revision
}
