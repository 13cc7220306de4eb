package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"example.com/gstate/cluster/web/api"
)

// unmarshal decodes a response. It recognizes the exact text of the two most frequent ones, which
// costs a fraction of what encoding/json does, and leaves any other text to that package.
func unmarshal(response []byte, into any) error {
	switch result := into.(type) {
	case *api.QueryResult:
		result.Exists = true // a node may omit it
	case *api.WriteResult:
		text, closed := bytes.CutSuffix(response, []byte("}\n"))
		if rest, revision, ok := cutNumber(text, `{"revision":`); closed && ok && len(rest) == 0 {
			result.Revision = revision
			return nil
		}
	case *api.Item:
		if item, ok := parsePlainItem(response); ok {
			*result = item
			return nil
		}
	}
	if err := json.Unmarshal(response, into); err != nil {
		return fmt.Errorf("cannot decode the response: %w", err)
	}
	return nil
}

// parsePlainItem parses a node's response for an item without a TTL or a list of children.
func parsePlainItem(response []byte) (api.Item, bool) {
	text, closed := bytes.CutSuffix(response, []byte("}\n"))
	text, version, hasVersion := cutNumber(text, `,"version":`)
	text, modified, hasModified := cutNumber(text, `,"modified":`)
	text, value, _ := bytes.Cut(text, []byte(`,"value":`))
	text, revision, hasRevision := cutNumber(text, `{"revision":`)
	if !closed || !hasVersion || !hasModified || !hasRevision || len(text) > 0 || !json.Valid(value) {
		return api.Item{}, false
	}
	// The value is copied because RawResponse gives the response to the caller too.
	return api.Item{Revision: revision, Value: slices.Clone(bytes.TrimSpace(value)), Modified: modified, Version: version}, true
}

// cutNumber removes label and the unsigned JSON integer after it from the end of text.
func cutNumber(text []byte, label string) (rest []byte, n uint64, ok bool) {
	rest = bytes.TrimRight(text, "0123456789")
	digits := text[len(rest):]
	if rest, ok = bytes.CutSuffix(rest, []byte(label)); !ok || len(digits) > 1 && digits[0] == '0' {
		return nil, 0, false
	}
	n, err := strconv.ParseUint(string(digits), 10, 64)
	return rest, n, err == nil
}
