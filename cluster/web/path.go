package web

import (
	"fmt"
	"net/url"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// parsePath parses the part of an escaped URL path after api.StateRoot, which has a slash and a
// percent-encoded key for each level. "" and "/" denote the root.
//
// Keys are literal. The path is not cleaned, because that could redirect a write to another item.
func parsePath(escaped string) (tree.Path, error) {
	if escaped == "" || escaped == "/" {
		return nil, nil
	}
	var path tree.Path
	for segment := range strings.SplitSeq(escaped[1:], "/") {
		if len(path) == tree.MaxDepth {
			return nil, fmt.Errorf("%w: URL path has more than %d keys, the maximum depth", cluster.ErrTooLarge, tree.MaxDepth)
		}
		if segment == "" {
			return nil, invalid("URL path segment %d is empty, and an empty key cannot be written in a URL: "+
				"remove the extra slash, or use /v1/query", len(path)+1)
		}
		key, err := url.PathUnescape(segment)
		if err != nil {
			return nil, invalid("URL path segment %d: %v", len(path)+1, err)
		}
		path = append(path, key)
	}
	return path, path.Validate()
}

// invalid returns an error that matches cluster.ErrInvalid.
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{cluster.ErrInvalid}, args...)...)
}
