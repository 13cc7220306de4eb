//go:build unix

package browser

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/tree"
)

// guarded returns a policy file with two callers. The guest may read only the item guests.
func guarded(t *testing.T) string {
	t.Helper()
	sum := func(token string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(token))) }
	policy := fmt.Sprintf(`{"ops": {"token": %q, "may": {"": "admin"}}, "guest": {"token": %q, "may": {"guests": "read"}}}`, sum("all"), sum("some"))
	file := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(file, []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestThePageAsksWhoIsThere enters a token, and checks that the page shows what the token permits and
// discards the token on reload.
func TestThePageAsksWhoIsThere(t *testing.T) {
	browser, url := openBrowser(t), openNode(t, "--policy", guarded(t))
	set(t, url, `{"guests": {"name": "Gina"}, "secret": 7}`)
	v := openWindow(t, browser, url)
	v.await(`document.querySelector('#token').open`)
	picture(t, v, "token")
	v.fill("#token input", "“all”\n")
	v.see("#token", "invalid character")
	v.fill("#token input", "all\n")
	v.await(`document.querySelector('#tree').textContent.includes('secret')`)

	v.do(chromedp.Reload())
	v.await(`document.querySelector('#token').open`)
	v.fill("#token input", "some\n")
	v.await(`document.querySelector('#connection').textContent.includes('no permission to read the whole tree')`)
	v.fill("#search input", "guests\n")
	v.await(`document.querySelector('#tree').textContent.includes('Gina')`)
	v.await(`document.querySelector('#connection').textContent === 'live'`)
	picture(t, v, "guest")
	if strings.Contains(v.text(`document.body.textContent`), "secret") {
		t.Error("the guest sees the secret")
	}
}

func TestLiveQueryContinuesWithANewToken(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	var revoked atomic.Bool
	v := openWindow(t, browser, serve(t, node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
		if revoked.Load() && r.Header.Get("Authorization") != "Bearer new" {
			return nil, web.ErrUnauthenticated
		}
		return func(web.Right, tree.Path) bool { return true }, nil
	}}, page.Config{}))
	must(node.Set(t.Context(), tree.Path{"greeting"}, "before"))
	v.see("#tree", "greeting")
	v.fill("#query input", "greeting\n")
	v.see("#query pre", "before")
	revoked.Store(true)
	must(node.Set(t.Context(), tree.Path{"greeting"}, "after"))
	v.see("#token")
	v.fill("#token input", "new\n")
	v.see("#query pre", "after")
}
