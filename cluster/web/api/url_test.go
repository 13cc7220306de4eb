package api

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

// FuzzStatePath checks that every path round-trips through its URL, and that no key can escape its
// segment.
func FuzzStatePath(f *testing.F) {
	for _, seed := range []string{"", "users.anna", `"a/b"."..".".".x`, `"?"."#x"."%2F"."+"."\u0000"`, `"é日本"`, `a."".b`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		path, err := tree.ParsePath(text)
		if err != nil {
			return
		}
		got, err := StatePath(path)
		if slices.Contains(path, "") {
			if err == nil {
				t.Errorf("path %s with an empty key has the URL path %q", path, got)
			}
			return
		}
		parsed, err := url.Parse("http://h" + got)
		if err != nil {
			t.Fatalf("URL path %q of %s: %v", got, path, err)
		}
		if back := decodedPath(t, parsed); !back.Equal(path) {
			t.Errorf("URL path %q of %s names %s", got, path, back)
		}
	})
}

// decodedPath decodes the path in a URL as the HTTP API specifies.
func decodedPath(t *testing.T, u *url.URL) tree.Path {
	t.Helper()
	rest, ok := strings.CutPrefix(u.EscapedPath(), "/v1/state/")
	if !ok || u.RawQuery != "" || u.Fragment != "" {
		t.Fatalf("%s is not the URL of an item", u)
	}
	if rest == "" {
		return nil
	}
	var path tree.Path
	for segment := range strings.SplitSeq(rest, "/") {
		key, err := url.PathUnescape(segment)
		if err != nil || segment == "." || segment == ".." {
			t.Fatalf("segment %q: %v", segment, err)
		}
		path = append(path, key)
	}
	return path
}
