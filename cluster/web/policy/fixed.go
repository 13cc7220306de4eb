package policy

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// allowAll grants all permissions.
func allowAll(web.Right, tree.Path) bool { return true }

// Certificates grants full access to any request with a verified, unexpired gstate
// client certificate. For other requests it returns an error that wraps
// [web.ErrUnauthenticated]. Use it as [web.Config.Authorize] on a server that
// verifies client certificates against the cluster's CA; package certs provides the
// TLS configuration.
func Certificates(r *http.Request) (web.Rights, error) {
	names := Clients(r)
	if len(names) == 0 {
		return nil, fmt.Errorf("%w: a client certificate is required", web.ErrUnauthenticated)
	}
	web.SetAuthor(r, names[0])
	return allowAll, nil
}

// Local grants full access to any request whose Host header is "localhost" or an IP
// address. For other host names it returns an error that wraps
// [web.ErrUnauthenticated], which stops DNS rebinding attacks by web pages.
//
// Local does not check where a request comes from. Use it as [web.Config.Authorize]
// only on a server that listens on a loopback address.
func Local(r *http.Request) (web.Rights, error) {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.Trim(host, "[]")
	if _, err := netip.ParseAddr(host); err != nil && !strings.EqualFold(host, "localhost") {
		return nil, fmt.Errorf("%w: unauthenticated access is allowed only through localhost or an IP address, not host %.60q",
			web.ErrUnauthenticated, host)
	}
	return allowAll, nil
}

// NewToken returns a new bearer token: 256 random bits in base64url, after the
// prefix "gstate_" for secret scanners to match. Give the token to the client and
// put its hash, from [SumOf], in the policy.
func NewToken() string {
	var random [32]byte
	_, _ = rand.Read(random[:]) // never fails
	return "gstate_" + base64.RawURLEncoding.EncodeToString(random[:])
}
