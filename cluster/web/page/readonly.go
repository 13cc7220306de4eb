package page

import (
	"net/http"

	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// ReadOnly wraps a [web.Config.Authorize] function so that requests from browsers
// get at most [web.Read] permission, whichever page sent them, unless its origin is
// one of [web.Config.CORSOrigins]. A request counts as a browser's if it has an Origin
// or Sec-Fetch-Site header. Other requests keep the permissions that authorize returns,
// and its errors are passed on. A nil authorize grants full access to those other requests.
func ReadOnly(authorize func(*http.Request) (web.Rights, error)) func(*http.Request) (web.Rights, error) {
	return func(r *http.Request) (web.Rights, error) {
		rights := web.Rights(func(web.Right, tree.Path) bool { return true })
		if authorize != nil {
			var err error
			if rights, err = authorize(r); err != nil {
				return nil, err
			}
		}
		if !fromBrowser(r) || web.FromTrustedOrigin(r) {
			return rights, nil
		}
		return func(right web.Right, path tree.Path) bool { return right == web.Read && rights(right, path) }, nil
	}
}

// fromBrowser reports whether r came from a browser. Browsers send Origin with every request that could
// change state, and Sec-Fetch-Site with every request to a trustworthy origin. Scripts cannot remove
// either header.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
}
