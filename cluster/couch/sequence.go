package couch

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// position is a place in the changes feed. Each document appears in the feed once, at the position
// of its latest change.
type position struct {
	// revision is a tree revision. id orders the documents changed in the same revision.
	revision uint64
	id       string
}

// afterAllIDs sorts after every document ID, because IDs are valid UTF-8.
const afterAllIDs = "\xff"

// feedStart is the position before all changes, in any cluster.
var feedStart = position{0, afterAllIDs}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.revision, other.revision), strings.Compare(p.id, other.id))
}

// position returns the position of the document's latest change.
func (d document) position() position { return position{d.changed, d.id} }

// sequence is a sequence ID: a position, and the cluster in which it is valid. A CouchDB client sends
// nothing else by which a recreated cluster could tell that the position is not its own.
type sequence struct {
	position
	// origin is an underscore and a hash of the cluster's identity, or empty if the cluster is not known.
	// No document ID begins with an underscore, so a sequence of an earlier release never has an origin.
	origin string
	// time is not before that of the position's revision, or 0 if unknown; see rollback.go. It requires an origin.
	time int64
}

// String returns the wire form: "17-_5e1f03ab-items.5", or "17-_5e1f03ab" for the end of revision 17.
// Without an origin those are "17-items.5" and "17". A time follows the origin after another underscore.
func (s sequence) String() string {
	text := strconv.FormatUint(s.revision, 10)
	if s.origin != "" {
		text += "-" + s.origin
	}
	if s.time != 0 {
		text += "_" + strconv.FormatInt(s.time, 10)
	}
	if s.id != afterAllIDs {
		text += "-" + s.id
	}
	return text
}

// parseSequence is the inverse of sequence.String.
func parseSequence(text string) (s sequence, err error) {
	number, id, within := strings.Cut(text, "-")
	if s.revision, err = strconv.ParseUint(number, 10, 64); err != nil {
		return s, badRequest("Malformed sequence supplied in 'since' parameter: %.60q", text)
	}
	if strings.HasPrefix(id, "_") {
		s.origin, id, within = strings.Cut(id, "-")
		hash, digits, _ := strings.Cut(s.origin[1:], "_")
		if time, err := strconv.ParseInt(digits, 10, 64); err == nil {
			s.origin, s.time = "_"+hash, time
		}
	}
	if s.id = id; !within {
		s.id = afterAllIDs
	}
	return s, nil
}

// sequencer makes and recognizes the sequences of one cluster.
type sequencer struct {
	// origin is empty if the cluster has no identity.
	origin string
	// time is that of revision, if there is an origin; see handler.upTo.
	revision uint64
	time     int64
}

// sequencer returns the sequencer of the node's cluster. The node must have caught up once, or it
// may not know its identity.
func (h *handler) sequencer() (s sequencer) {
	status := h.node.Status()
	if status.Identity != "" {
		s.origin = fmt.Sprintf("_%08x", crc32.ChecksumIEEE([]byte(status.Identity)))
	}
	return s
}

// format returns the sequence ID of a position.
func (s sequencer) format(p position) string {
	if p == feedStart {
		return "0"
	}
	return sequence{p, s.origin, s.time}.String()
}

// isForeign reports whether a sequence is known to be from another cluster.
func (s sequencer) isForeign(given sequence) bool {
	return given.origin != "" && s.origin != "" && given.origin != s.origin
}
