package couch

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// maxRevisions is the maximum length of a history. A device that has missed more revisions no longer
// finds its own in the history, and keeps it as a conflict.
const maxRevisions = 100

// historyBytes is the approximate size of a full history.
const historyBytes = maxRevisions * 33

// maxGeneration is the highest generation accepted from a replicator. The range up to endGeneration is
// enough for all later updates, and every generation is exact as a JavaScript number.
const (
	maxGeneration = 1 << 50
	endGeneration = 1 << 52
)

// history is a document's revision and its ancestors. It is empty if the document never existed.
type history struct {
	// generation is the generation of ids[0]. It decreases by one for each following ID.
	generation int64
	// ids are the revision IDs without their generations, newest first.
	ids []string
}

// revision returns the newest revision in wire form, such as 3-c0ffee.
func (h history) revision() string {
	if len(h.ids) == 0 {
		return ""
	}
	return strconv.FormatInt(h.generation, 10) + "-" + h.ids[0]
}

// String returns the form stored in the tree: the revision and its ancestors' IDs, separated by commas.
func (h history) String() string {
	if len(h.ids) < 2 {
		return h.revision()
	}
	return h.revision() + "," + strings.Join(h.ids[1:], ",")
}

// errNoRevision is built once, because most lookups of a document parse an absent tombstone and copy.
var errNoRevision = badRequest(`Invalid rev format: ""`)

// parseHistory parses the output of history.String, or a single revision from a client.
func parseHistory(text string) (history, error) {
	if text == "" {
		return history{}, errNoRevision
	}
	number, ids, _ := strings.Cut(text, "-")
	generation, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return history{}, badRequest("Invalid rev format: %.60q", text)
	}
	return newHistory(generation, strings.Split(ids, ","))
}

// newHistory validates untrusted input and returns it as a history.
func newHistory(generation int64, ids []string) (history, error) {
	if generation < 1 || generation > endGeneration || len(ids) == 0 || int64(len(ids)) > generation {
		return history{}, badRequest("Invalid revisions: generation %d with %d ids", generation, len(ids))
	}
	for _, id := range ids {
		if id == "" || len(id) > 64 || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' || r == '"' }) {
			return history{}, badRequest("Invalid rev format: %.60q", id)
		}
	}
	return truncated(generation, ids), nil
}

func truncated(generation int64, ids []string) history {
	return history{generation, ids[:min(len(ids), maxRevisions)]}
}

// has reports whether other's newest revision is in h.
func (h history) has(other history) bool {
	back := h.generation - other.generation
	return len(other.ids) > 0 && back >= 0 && back < int64(len(h.ids)) && h.ids[back] == other.ids[0]
}

// lacks reports whether h is certain not to descend from other. A history that is too short may do so.
func (h history) lacks(other history) bool {
	return h.generation-other.generation < int64(len(h.ids)) && !h.has(other)
}

// usualDocumentBytes is an initial capacity that fits the encoding of a small document.
const usualDocumentBytes = 256

// next returns the history after a deletion or a service's change. The new ID is a hash of the previous revision and
// the content, so the same change gets the same ID on every node, also in another release.
func (h history) next(content tree.Value, deleted bool) history {
	why := strconv.AppendBool(make([]byte, 0, usualDocumentBytes), deleted)
	return h.extend(h.generation+1, string(tree.Internals.AppendValue(why, content)))
}

// sumMark ends the ID of a revision that was made by edited. It tells such an ID from the hashes of
// replicators and earlier releases, which cannot be checked. Stored revisions have it, so it must never change.
const sumMark = "5ea1ed01"

// edited returns the history after a client's edit, given the contentSum of the result. The new ID has the usual 32
// hexadecimal digits. It is a hash of the previous revision and sum, followed by sumMark.
func (h history) edited(sum string) history {
	next := h.extend(h.generation+1, sum)
	id := next.ids[0]
	next.ids[0] = id[:len(id)-len(sumMark)] + sumMark
	return next
}

// hasSum reports whether matches can check the newest revision. That needs its parent, which a replicator may omit.
func (h history) hasSum() bool {
	return (len(h.ids) > 1 || h.generation == 1) && strings.HasSuffix(h.ids[0], sumMark)
}

// matches reports whether edited has made the newest revision for content with the given contentSum.
func (h history) matches(sum string) bool {
	return strings.HasPrefix(h.parent().descendantID(h.generation, sum), strings.TrimSuffix(h.ids[0], sumMark))
}

// extend returns h extended to the given generation. The IDs of the new revisions, including any that
// fill a gap, are hashes of h's revision, the generation and why.
func (h history) extend(generation int64, why string) history {
	var ids []string
	for g := generation; g > h.generation && len(ids) < maxRevisions; g-- {
		ids = append(ids, h.descendantID(g, why))
	}
	return truncated(generation, slices.Concat(ids, h.ids))
}

func (h history) descendantID(generation int64, why string) string {
	text := append(make([]byte, 0, usualDocumentBytes), h.revision()...)
	text = strconv.AppendInt(append(text, ' '), generation, 10)
	sum := sha256.Sum256(append(append(text, ' '), why...))
	return hex.EncodeToString(sum[:16])
}

// outranking is the reason in the ID of a revision that has its parent's content.
const outranking = "outranking"

// outrank returns h extended, without a change of content, so that it wins a conflict with other.
func (h history) outrank(other history) history { return h.extend(other.generation+1, outranking) }

// parent returns h without its newest revision. h must not be empty.
func (h history) parent() history { return history{h.generation - 1, h.ids[1:]} }

// hasContentOf reports whether other is in h, and only outrank has added revisions since.
func (h history) hasContentOf(other history) bool {
	if !h.has(other) {
		return false
	}
	for base := h; h.generation > other.generation; {
		if base = base.parent(); len(base.ids) == 0 {
			return false
		}
		if base.descendantID(h.generation, outranking) == h.ids[0] {
			h = base
		}
	}
	return true
}

// onto returns h with the earlier ancestors from older, if h descends from older.
func (h history) onto(older history) history {
	if !h.has(older) {
		return h
	}
	return truncated(h.generation, slices.Concat(h.ids[:h.generation-older.generation], older.ids))
}

// beats reports whether h wins a conflict with other under CouchDB's rule, if neither is a deletion.
func (h history) beats(other history) bool {
	if h.generation != other.generation {
		return h.generation > other.generation
	}
	return h.ids[0] > other.ids[0]
}
