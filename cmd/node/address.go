package main

import (
	"fmt"
	"net/url"
	"strings"

	"example.com/gstate/tree"
)

// statePath returns the URL path of the item at p. Each key is percent-encoded, so a slash in a key
// is not a separator. An empty key cannot be expressed in a URL and is an error.
func statePath(p tree.Path) (string, error) {
	segments := make([]string, len(p))
	for i, key := range p {
		if key == "" {
			return "", fmt.Errorf("path %s has an empty key, which a URL cannot express: use the parent path", p)
		}
		segments[i] = segment(key)
	}
	return "/v1/state/" + strings.Join(segments, "/"), nil
}

// segment percent-encodes one key. The keys "." and ".." are encoded too, because proxies would
// resolve them as relative path segments.
func segment(key string) string {
	if key == "." || key == ".." {
		return strings.ReplaceAll(key, ".", "%2E")
	}
	return url.PathEscape(key)
}

// parseTarget converts a path typed by the user into a URL path.
func parseTarget(text string) (string, error) {
	path, err := tree.ParsePath(text)
	if err != nil {
		return "", err
	}
	return statePath(path)
}
