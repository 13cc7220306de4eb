package requestparse

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// RecipeCursor parses api.Recipes.Next. The empty text starts a listing.
func RecipeCursor(text string) (cluster.Declaration, error) {
	kind, rest, _ := strings.Cut(text, ":")
	path, err := tree.ParsePath(rest)
	if text != "" && (err != nil || kind == "" || len(path) == 0) {
		return cluster.Declaration{}, Invalid(`after %.40q is not KIND:PATH, as in the field "next" of the previous page`, text)
	}
	return cluster.Declaration{Kind: kind, Path: path}, nil
}

// Path parses the part of an escaped URL path after api.StateRoot, which has a slash and a
// percent-encoded key for each level. "" and "/" denote the root.
//
// Keys are literal. The path is not cleaned, because that could redirect a write to another item.
func Path(escaped string) (tree.Path, error) {
	if escaped == "" || escaped == "/" {
		return nil, nil
	}
	var path tree.Path
	for segment := range strings.SplitSeq(escaped[1:], "/") {
		if len(path) == tree.MaxDepth {
			return nil, fmt.Errorf("%w: URL path has more than %d keys, the maximum depth", cluster.ErrTooLarge, tree.MaxDepth)
		}
		if segment == "" {
			return nil, Invalid("URL path segment %d is empty, and an empty key cannot be written in a URL: "+
				"remove the extra slash, or use /v1/query", len(path)+1)
		}
		key, err := url.PathUnescape(segment)
		if err != nil {
			return nil, Invalid("URL path segment %d: %v", len(path)+1, err)
		}
		path = append(path, key)
	}
	return path, path.Validate()
}

// TTL parses a lease TTL. name identifies the input in the error.
func TTL(name, text string) (time.Duration, error) {
	ttl, err := api.ParseDuration(text)
	if errors.Is(err, api.ErrNoUnit) {
		return 0, Invalid("%s %q: %v", name, text, err)
	}
	if err != nil || ttl <= 0 {
		return 0, Invalid("%s %.40q is not a duration above 0, such as 30s", name, text)
	}
	return ttl, nil
}

// Int parses an integer parameter in the range [0, most]. A 32-bit node accepts the same range,
// and saturates the value.
func Int(name, text string, most int64) (int, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > most {
		return 0, Invalid("%s %.40q is not an integer from 0 to %d", name, text, most)
	}
	return int(min(n, math.MaxInt)), nil
}

// Held parses PATH:TOKEN. It splits at the last colon, because a key may contain colons.
func Held(text string) (cluster.Condition, error) {
	pathText, tokenText, found := strings.CutLast(text, ":")
	if !found {
		return cluster.Condition{}, Invalid("if-held %.40q is not of the form PATH:TOKEN, such as locks.a:17", text)
	}
	path, err := tree.ParsePath(pathText)
	if err != nil {
		return cluster.Condition{}, InField("parameter if-held", err)
	}
	token, err := Revision("token of if-held", tokenText)
	return cluster.Held(path, token), err
}

// Revision parses a revision. name identifies the input in the error.
func Revision(name, text string) (uint64, error) {
	revision, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, Invalid("%s %.40q is not a revision (a non-negative integer)", name, text)
	}
	return revision, nil
}
