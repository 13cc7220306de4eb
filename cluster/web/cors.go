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

// allowOrigin lets a page of a trusted origin read the response to r, and returns r marked as trusted.
func (h *handler) allowOrigin(header http.Header, r *http.Request) *http.Request {
	if len(h.cfg.CORSOrigins) == 0 {
		return r
	}
	header.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	if !slices.Contains(h.cfg.CORSOrigins, origin) || CheckOrigin(origin) != nil {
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
