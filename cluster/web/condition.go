package web

import (
	"net/http"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// dateConditions are the unsupported conditional headers. Items have revisions, not dates.
var dateConditions = []string{"If-Unmodified-Since", "If-Modified-Since", "If-Range"}

// rejectConditions rejects all conditional headers, for endpoints that would otherwise ignore them.
func rejectConditions(header http.Header) error {
	for _, name := range append([]string{"If-Match", "If-None-Match"}, dateConditions...) {
		if len(header.Values(name)) > 0 {
			return invalid("header %s is not supported by this endpoint: use the \"if\" list of a transaction", name)
		}
	}
	return nil
}

// conditionsOf converts the conditional headers of a write to conditions on the item at path:
//
//	If-Match: 17        the item exists and is unmodified since revision 17
//	If-Match: "17"      the same, quoted as in ETag
//	If-Match: *         the item exists
//	If-None-Match: *    the item does not exist
//
// Other forms are rejected, because an unsupported condition must not be ignored.
func conditionsOf(header http.Header, path tree.Path) ([]cluster.Condition, error) {
	for _, name := range dateConditions {
		if header.Get(name) != "" {
			return nil, invalid("header %s is not supported: use If-Match with a revision", name)
		}
	}
	var conditions []cluster.Condition
	if text, given, err := single(header, "If-Match"); err != nil {
		return nil, err
	} else if given {
		condition, err := parseMatch(text, path)
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, condition)
	}
	if text, given, err := single(header, "If-None-Match"); err != nil {
		return nil, err
	} else if given {
		if text != "*" {
			return nil, invalid("If-None-Match %.40q is not supported: a write accepts only *", text)
		}
		conditions = append(conditions, cluster.Missing(path))
	}
	return conditions, nil
}

// parseMatch parses the value of If-Match.
func parseMatch(text string, path tree.Path) (cluster.Condition, error) {
	if text == "*" {
		return cluster.Exists(path), nil
	}
	bare := text
	if len(text) > 2 && strings.HasPrefix(text, `"`) && strings.HasSuffix(text, `"`) {
		bare = text[1 : len(text)-1]
	}
	revision, err := parseRevision("If-Match", bare)
	return cluster.Unmodified(path, revision), err
}

// single returns the value of a header that may appear at most once.
func single(header http.Header, name string) (text string, given bool, err error) {
	values := header.Values(name)
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return strings.TrimSpace(values[0]), true, nil
	}
	return "", false, invalid("header %s is given %d times", name, len(values))
}
