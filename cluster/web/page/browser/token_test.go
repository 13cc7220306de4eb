//go:build unix

package browser

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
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

func TestNoDataStaysAfterAChangeOfToken(t *testing.T) {
	node := embedWith(t, map[string]any{"guests": map[string]string{"name": "Gina"}, "vault": map[string]string{"secret-key": "secret-value"}})
	must(must(recipe.NewQueue(node, tree.Path{"vault", "jobs"}, recipe.QueueConfig{})).Put(t.Context(), "secret-task"))
	var valid atomic.Value
	valid.Store("admin")
	v := openWindow(t, openBrowser(t), serve(t, node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
		token := valid.Load().(string)
		if r.Header.Get("Authorization") != "Bearer "+token {
			return nil, web.ErrUnauthenticated
		}
		return func(_ web.Right, path tree.Path) bool { return token != "guest" || path.HasPrefix(tree.Path{"guests"}) }, nil
	}}, page.Config{Edit: true})+"#view=recipes&recipe=vault.jobs")
	signIn := func(token string) {
		t.Helper()
		v.see("#token")
		v.fill("#token input", token+"\n")
	}
	wantNoData := func(when string) {
		t.Helper()
		text := v.text(`document.documentElement.textContent + [...document.querySelectorAll('textarea')].map(({ value }) => value)`)
		found := regexp.MustCompile(`.{0,30}(secret|\d items|[Rr]evision \d|healthy|1 waiting).{0,30}`).FindAllString(text, -1)
		if found != nil {
			t.Errorf("%s, the page has %q", when, found)
		}
	}
	signIn("admin")
	v.see("#recipe", "secret-task")
	v.push("header", "Overview")
	v.fill("#search input", "vault.secret-key\n")
	v.see("#item nav", "secret-key") // the root, which is shown until the search ends, has the value too
	v.see("#item pre", "secret-value")
	v.push(".actions", "Add to watch list")
	v.push("#item nav", "vault")
	v.see("#item pre", "secret-key")
	v.openHistory()
	v.expand("edit")
	v.enter("edit", `"secret draft"`)
	v.fill("#query input", "vault\n")
	v.fill("#search input", "value")
	for _, part := range []string{"#item pre", ".history", "#query pre", "#found", "#watched"} {
		v.see(part, "secret-value")
	}
	v.see("#members", "healthy")
	v.push(".edit", "Remove")
	v.see("#confirm")

	valid.Store("guest")
	v.see("#token")
	wantNoData("behind the dialog")
	signIn("guest")
	v.see("#connection", "no permission")
	wantNoData("for the guest")
	picture(t, v, "token-changed")

	// The first user continues with a new token.
	valid.Store("renewed")
	v.push("#query", "Watch") // the page repeats no forbidden request on its own
	signIn("renewed")
	v.awaitLive()
	for _, part := range []string{"#item pre", ".history", "#query pre"} {
		v.see(part, "secret-value")
	}
	v.see("#tree", "vault")
	v.see("#members", "healthy")
	v.await(`document.querySelector('.edit textarea')?.value === '"secret draft"'`)
	v.push("header", "Recipes")
	v.see("#recipe", "secret-task")
}

// The next token may be another user's, who has not asked for the write.
func TestRefusedWriteIsNotRepeatedWithTheNextToken(t *testing.T) {
	node := embedWith(t, map[string]any{"n": 1})
	v := openWindow(t, openBrowser(t), serve(t, node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
		if strings.HasSuffix(r.URL.Path, "/transaction") && r.Header.Get("Authorization") != "Bearer next" {
			return nil, web.ErrUnauthenticated
		}
		return func(web.Right, tree.Path) bool { return true }, nil
	}}, page.Config{Edit: true})+"#path=n")
	v.expand("edit")
	v.enter("edit", "2")
	v.push(".edit", "Save")
	v.see("#token")
	v.fill("#token input", "next\n")
	v.await(`/Saved|Nothing was written/.test(document.querySelector('.edit .outcome')?.textContent)`)
	wantStored(t, node, "1", "n")

	v.push(".edit", "Save") // the draft has returned
	v.see(".edit .outcome", "Saved")
	wantStored(t, node, "2", "n")
}
