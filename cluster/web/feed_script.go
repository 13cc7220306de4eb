package web

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/http"
	"strings"
	"time"
)

//go:embed live.js
var feedScript string

// FeedScript returns a handler that serves the JavaScript client of a [Feed], at any URL path. It is one ES module
// without dependencies, for browsers and for Node.js 26 or later:
//
//	import { live } from '/live.js';
//	const feed = live('/live', { onChange(views, revision) { ... }, onStatus({ state, error }) { ... } });
//	await feed.reached(revision); // resolves once the views include that write
//	feed.close();
//
// The client keeps each view's whole result, reconnects by itself, and discards the views after status 401 or 403.
// Its source has JSDoc types, and docs/live-applications.md describes its use.
//
// The module contains no data, so the handler authenticates nobody, and pages of any origin may import it. Browsers
// revalidate their copy on each use, so they get a new release's module at once. Methods other than GET and HEAD
// get status 405. The handler is safe for concurrent use.
func FeedScript() http.Handler {
	etag := fmt.Sprintf(`"%x"`, sha256.Sum256([]byte(feedScript)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			header.Set("Allow", "GET, HEAD")
			http.Error(w, "the script can only be read", http.StatusMethodNotAllowed)
			return
		}
		header.Set("Content-Type", "text/javascript; charset=utf-8")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-cache")
		header.Set("ETag", etag)
		if header.Get("Access-Control-Allow-Origin") == "" {
			header.Set("Access-Control-Allow-Origin", "*")
		}
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(feedScript))
	})
}
