package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"example.com/gstate/cluster/web/api"
)

// CheckOrigin returns an error unless text is an origin as browsers send it, which
// [Config.CORSOrigins] requires. There are no wildcards.
func CheckOrigin(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme == "" || strings.Contains(text, "*") {
		return fmt.Errorf("%q is not an origin such as https://app.example.com; wildcards are not supported", text)
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	if origin := strings.ToLower(u.Scheme + "://" + strings.TrimSuffix(u.Host, defaultPort)); origin != text {
		return fmt.Errorf("browsers send the origin %q as %s", text, origin)
	}
	return nil
}

type trustedOriginKey struct{}

// FromTrustedOrigin reports whether r, a request that the handler passed to
// [Config.Authorize], comes from a page of one of [Config.CORSOrigins].
func FromTrustedOrigin(r *http.Request) bool { return r.Context().Value(trustedOriginKey{}) != nil }

// AllowOrigins returns a handler that adds the CORS headers for the given origins to every response of
// next, and responds to their preflight requests. [Handler] does that for its own responses. Wrap
// whatever can reject a request before it gets there, such as a rate limiter, because a browser
// hides a response without these headers from the page. Pass the same list as in [Config.CORSOrigins].
func AllowOrigins(next http.Handler, origins []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if marked := allowOrigin(origins, w, r); !isPreflight(r) || preflight(w, marked) != nil {
			next.ServeHTTP(w, r)
		}
	})
}

func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != ""
}

// allowOrigin lets a page of one of the origins read the response to r, and returns r marked as trusted.
func allowOrigin(origins []string, w http.ResponseWriter, r *http.Request) *http.Request {
	if len(origins) == 0 {
		return r
	}
	header := w.Header()
	if !slices.Contains(header.Values("Vary"), "Origin") {
		header.Add("Vary", "Origin")
	}
	origin := r.Header.Get("Origin")
	if !slices.Contains(origins, origin) || CheckOrigin(origin) != nil {
		return r
	}
	header.Set("Access-Control-Allow-Origin", origin)
	header.Set("Access-Control-Allow-Credentials", "true") // for client certificates and cookies
	header.Set("Access-Control-Expose-Headers", "Allow, ETag, Retry-After, WWW-Authenticate, "+api.IdentityHeader)
	return r.WithContext(context.WithValue(r.Context(), trustedOriginKey{}, true))
}

// preflight responds to a CORS preflight, which has no credentials. It allows any request of a trusted
// origin, so that the page can read the API's own error for a wrong one.
func preflight(w http.ResponseWriter, r *http.Request) error {
	if !FromTrustedOrigin(r) {
		return untrustedOrigin(r, "request")
	}
	w.Header().Set("Access-Control-Allow-Methods", r.Header.Get("Access-Control-Request-Method"))
	w.Header().Set("Access-Control-Allow-Headers", strings.Join(r.Header.Values("Access-Control-Request-Headers"), ","))
	w.Header().Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return nil
}

var (
	crossOrigin    = http.NewCrossOriginProtection()
	errCrossOrigin = errors.New("cross-origin")
)

// checkOrigin rejects a request with a body from a page of an untrusted origin. The API accepts the
// form media type, so a browser would send it without a preflight.
func checkOrigin(r *http.Request, writes bool) error {
	switch {
	case FromTrustedOrigin(r) || crossOrigin.Check(r) == nil:
		return nil
	case writes:
		return untrustedOrigin(r, "write")
	}
	return untrustedOrigin(r, "request")
}

func untrustedOrigin(r *http.Request, what string) error {
	return fmt.Errorf("%w %s rejected: the origin %.80q is not listed in --cors-origin or web.Config.CORSOrigins", errCrossOrigin, what, r.Header.Get("Origin"))
}
