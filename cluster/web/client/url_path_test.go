package client

import (
	"errors"
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// behindProxy returns a client whose URLs pass through rewrites on their way to the node a.
func behindProxy(c *clustertest.Cluster, rewrites ...func(*url.URL)) *Client {
	node := web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone})
	return succeeds(New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		for _, rewrite := range rewrites {
			rewrite(r.URL)
		}
		node.ServeHTTP(w, r)
	})}))
}

// normalize decodes a path twice, cuts it at delimiters, cleans it and trims it.
func normalize(u *url.URL) {
	if again, err := url.Parse(u.Path); err == nil {
		u.Path = again.Path
	}
	text, _, _ := strings.Cut(strings.ReplaceAll(u.Path, `\`, "/"), ";")
	u.Path, u.RawPath = strings.TrimRight(path.Clean(text), ". \n"), ""
}

func TestEachKeyNamesItsOwnItem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes := behindProxy(c, normalize)
		for _, key := range []string{"/api", "api/", "a/b", "/", ".", "..", "a/../b", `a\b`, `"/`, "a;b", "a?b", "a#b", "%61", "a.", "a ", "a\n", "a b+é"} {
			for _, at := range []tree.Path{{key}, {"routes", key}} {
				_, putErr := nodes.Put(t.Context(), at, 7)
				_, stored := c.Node("a").Tree().Get(at)
				item, getErr := nodes.Get(t.Context(), at)
				_, removeErr := nodes.Remove(t.Context(), at, IfUnmodified(item.Modified))
				_, left := c.Node("a").Tree().Get(at)
				if err := errors.Join(putErr, getErr, removeErr); err != nil || !stored || left || string(item.Value) != "7" {
					t.Errorf("%s: stored %t, read %s, left %t, error %v", at, stored, item.Value, left, err)
				}
			}
		}
	})
}

func TestPathThatAProxyWouldChangeIsNotSent(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes := behindProxy(c, normalize)
		for _, key := range []string{"/a", "a/", "b/../a", ".", ".."} {
			_, err := nodes.PromoteMember(t.Context(), key)
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "proxy_pass") {
				t.Errorf("%q: %v", key, err)
			}
			if _, err := behindProxy(c).PromoteMember(t.Context(), key); !errors.Is(err, ErrNotFound) {
				t.Errorf("the member %q without a proxy: %v", key, err)
			}
		}
	})
}

func TestErrorNamesTheRouteThatAProxyRefuses(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed} {
		nodes := succeeds(New(Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		})}))
		for key, named := range map[string]bool{"/api": true, "api": false} {
			_, err := nodes.Get(t.Context(), tree.Path{key})
			if err == nil || errors.Is(err, ErrNotFound) || strings.Contains(err.Error(), "/v1/item") != named {
				t.Errorf("status %d for the key %q: %v", status, key, err)
			}
		}
	}
}
