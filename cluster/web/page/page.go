package page

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"path"
	"time"

	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// files holds the static assets, which are served unmodified.
//
//go:embed files
var files embed.FS

// Config selects the UI's optional features. The zero value shows one node and has
// no editing controls.
type Config struct {
	// Edit shows controls for editing items and for intervening in recipes, such as
	// breaking a lock or purging a queue. It grants no permission:
	// web.Config.Authorize decides whether a write is accepted.
	Edit bool
	// Nodes lists the nodes that the user can switch between. If it is empty, the
	// UI uses the API of the handler that served it.
	Nodes []Node
	// Faults shows the demo's buttons for killing, pausing and partitioning nodes.
	// They call the relative URL "faults", which the demo serves and this package
	// does not.
	Faults bool
}

// Node is an entry in the UI's node selector.
type Node struct {
	// Name is the label shown in the selector.
	Name string `json:"name"`
	// URL is the base URL of the node's HTTP API. It must be relative to the UI and
	// end with a slash, such as "a/".
	URL string `json:"url"`
}

// root is the URL path of the page, and assets is the prefix of its other files.
const (
	root   = "/"
	assets = "/page/"
)

// Handler returns a handler that serves the UI at / and its assets below /page/. It
// passes all other requests to next, which is normally a [web.Handler]. The handler
// is safe for concurrent use and starts no goroutines.
func Handler(next http.Handler, cfg Config) http.Handler {
	h := &handler{next: next, served: map[string]file{}}
	entries, _ := files.ReadDir("files") // reading embedded files cannot fail
	for _, entry := range entries {
		content, _ := files.ReadFile(path.Join("files", entry.Name()))
		h.add(assets+entry.Name(), content)
	}
	h.served[root] = h.served[assets+"index.html"]
	delete(h.served, assets+"index.html")
	settings, _ := json.Marshal(struct {
		Edit   bool   `json:"edit"`
		Nodes  []Node `json:"nodes"`
		Faults bool   `json:"faults"`
	}{cfg.Edit, append([]Node{}, cfg.Nodes...), cfg.Faults}) // encoding strings and bools cannot fail
	h.add(assets+"config.json", settings)
	return h
}

type handler struct {
	next http.Handler
	// served maps URL paths to files.
	served map[string]file
}

// file is a static file with its ETag.
type file struct {
	name, tag string
	content   []byte
}

func (h *handler) add(at string, content []byte) {
	sum := sha256.Sum256(content)
	h.served[at] = file{name: path.Base(at), tag: `"` + hex.EncodeToString(sum[:8]) + `"`, content: content}
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	found, ok := h.served[r.URL.Path]
	if !ok || r.Method != http.MethodGet && r.Method != http.MethodHead {
		h.next.ServeHTTP(w, r)
		return
	}
	for name, value := range headers {
		w.Header().Set(name, value)
	}
	w.Header().Set("ETag", found.tag)
	w.Header().Set("Content-Type", types[path.Ext(found.name)])
	http.ServeContent(w, r, found.name, time.Time{}, bytes.NewReader(found.content))
}

// types maps extensions to media types, independently of the system's MIME database.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".json": "application/json",
	".svg":  "image/svg+xml",
}

// headers isolate the page. They forbid external scripts, styles and images, framing, building markup
// from strings, and sending a referrer.
var headers = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
	"X-Frame-Options":              "DENY",
	"X-Content-Type-Options":       "nosniff",
	"Referrer-Policy":              "no-referrer",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	// Revalidate on every load, so that a new release takes effect immediately.
	"Cache-Control": "no-cache",
}

// ReadOnly wraps a [web.Config.Authorize] function so that requests from browsers
// get at most the permissions [web.Read] and [web.History], whichever page sent them, unless its origin is
// one of [web.Config.CORSOrigins]. A request counts as a browser's if it has an Origin
// or Sec-Fetch-Site header. Other requests keep the permissions that authorize returns,
// and its errors are passed on. If authorize is nil, so is the result, and the handler refuses all requests.
func ReadOnly(authorize func(*http.Request) (web.Rights, error)) func(*http.Request) (web.Rights, error) {
	if authorize == nil {
		return nil
	}
	limited := func(r *http.Request) (web.Rights, error) {
		rights, err := authorize(r)
		if err != nil || rights == nil {
			return nil, err
		}
		if !fromBrowser(r) || web.FromTrustedOrigin(r) {
			return rights, nil
		}
		return func(right web.Right, path tree.Path) bool {
			switch right {
			case web.Read:
				return rights(right, path)
			case web.History:
				return rights(right, path) || rights(web.Admin, path)
			}
			return false
		}, nil
	}
	if permit.IsPolicy(authorize) {
		return permit.AsPolicy(limited)
	}
	return limited
}

// fromBrowser reports whether r came from a browser. Browsers send Origin with every request that could
// change state, and Sec-Fetch-Site with every request to a trustworthy origin. Scripts cannot remove
// either header.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
}
