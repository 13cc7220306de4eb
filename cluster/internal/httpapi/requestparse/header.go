package requestparse

import (
	"mime"
	"net/http"
	"strings"
)

// DateConditions are the unsupported conditional headers. Items have revisions, not dates.
var DateConditions = []string{"If-Unmodified-Since", "If-Modified-Since", "If-Range"}

// RejectConditions rejects all conditional headers, for endpoints that would otherwise ignore them.
func RejectConditions(header http.Header) error {
	for _, name := range append([]string{"If-Match", "If-None-Match"}, DateConditions...) {
		if len(header.Values(name)) > 0 {
			return Invalid("header %s is not supported by this endpoint: use the \"if\" list of a transaction", name)
		}
	}
	return nil
}

// ReadConditions parses If-Match and If-None-Match of a read.
func ReadConditions(header http.Header) (match, noneMatch Tags, err error) {
	// An empty If-None-Match is an empty list, which a client without a cached copy may send.
	match, err = TagsOf(header, "If-Match")
	if err == nil && strings.Join(header.Values("If-None-Match"), "") != "" {
		noneMatch, err = TagsOf(header, "If-None-Match")
	}
	return match, noneMatch, err
}

// Single returns the value of a header that may appear at most once.
func Single(header http.Header, name string) (text string, given bool, err error) {
	values := header.Values(name)
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return strings.TrimSpace(values[0]), true, nil
	}
	return "", false, Invalid("header %s is given %d times", name, len(values))
}

// Tags is the value of If-Match or If-None-Match.
type Tags struct {
	// Given reports that the header is present, and Wildcard that it is *.
	Given, Wildcard bool
	// Revisions omits the tags that are not revisions, since they match nothing.
	Revisions []uint64
}

// TagsOf parses a list of entity tags (RFC 9110, section 8.8.3), which may span several header
// lines. A revision needs no quotes. A weak tag counts as its strong form: this handler sends only
// strong tags, and a proxy that compresses a response weakens the tag without changing the item.
func TagsOf(header http.Header, name string) (Tags, error) {
	lines := header.Values(name)
	text := strings.TrimSpace(strings.Join(lines, ","))
	parsed := Tags{Given: len(lines) > 0, Wildcard: text == "*"}
	if !parsed.Given || parsed.Wildcard {
		return parsed, nil
	}
	const separators = ", \t"
	for rest := strings.TrimLeft(text, separators); ; {
		tag, after, quoted := cutTag(rest)
		revision, err := Revision(name, tag)
		if err == nil {
			parsed.Revisions = append(parsed.Revisions, revision)
		} else if !quoted || tag == "*" { // "*" is a misspelled wildcard
			return Tags{}, err
		}
		after = strings.TrimLeft(after, " \t")
		if after != "" && after[0] != ',' {
			return Tags{}, Invalid("%s %.40q lacks a comma between its entity tags", name, text)
		}
		rest = strings.TrimLeft(after, separators)
		if rest == "" {
			return parsed, nil
		}
	}
}

// cutTag splits off the first element of a list. A quoted tag may contain commas.
func cutTag(list string) (tag, rest string, quoted bool) {
	if inner, ok := strings.CutPrefix(strings.TrimPrefix(list, "W/"), `"`); ok {
		if tag, rest, ok := strings.Cut(inner, `"`); ok {
			return tag, rest, true
		}
	}
	if end := strings.IndexAny(list, ", \t"); end >= 0 {
		return list[:end], list[end:], false
	}
	return list, "", false
}

// Latest returns the highest revision in the list that does not exceed reached.
func (t Tags) Latest(reached uint64) (revision uint64, ok bool) {
	for _, r := range t.Revisions {
		if r <= reached {
			revision, ok = max(revision, r), true
		}
	}
	return revision, ok
}

// MergePatchType is the media type of a JSON merge patch (RFC 7396).
const MergePatchType = "application/merge-patch+json"

// IsMergePatch reports whether the body of r is a JSON merge patch.
func IsMergePatch(r *http.Request) bool {
	if r.Method != http.MethodPatch {
		return false
	}
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return err == nil && kind == MergePatchType
}
