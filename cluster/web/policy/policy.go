package policy

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/httpapi/caller"
	"example.com/gstate/cluster/internal/resources/ratelimit"
	"example.com/gstate/cluster/web"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// Policy maps callers' credentials to their permissions. Create one with [Parse].
// It is safe for concurrent use, and immutable except for the callers' use of their rate
// limits, which all handlers with the same Policy share.
type Policy struct {
	callers []*policyEntry
	// byToken and byCertificate find a caller by its credentials. The time of a lookup in byToken depends only
	// on hashes, which are no secret.
	byToken       map[Sum]*policyEntry
	byCertificate map[string]*policyEntry
	// unidentified is the error for the first caller without credentials, or nil. Only a reload accepts such a policy.
	unidentified error
}

// policyEntry describes one caller.
type policyEntry struct {
	name string
	// tokens has the hashes of the caller's tokens. It is nil without the field "token", but not for an empty list.
	tokens []Sum
	// certificate is the name in the caller's client certificate, or empty.
	certificate string
	grants      []grant
	// limit is nil for a caller without a rate limit.
	limit *ratelimit.Limit
}

// grant is a permission on the subtree at path.
type grant struct {
	right web.Right
	path  tree.Path
}

// Sum is the SHA-256 hash of a bearer token. A token from [NewToken] cannot be
// recovered from its hash, so a policy file need not be kept secret.
type Sum [sha256.Size]byte

// SumOf returns the SHA-256 hash of token. If the token comes from a file, remove the
// line ending first, as clients do.
func SumOf(token string) Sum { return sha256.Sum256([]byte(token)) }

// String returns the hash as a policy file spells it: "sha256:" followed by 64
// hexadecimal digits.
func (s Sum) String() string { return fmt.Sprintf("%s%x", sumPrefix, s[:]) }

// Authorize authenticates r and returns the caller's permissions. If r has an
// Authorization header, the header must hold a bearer token that the policy lists,
// and any client certificate is ignored. Otherwise the caller is identified by its
// client certificate. If no entry matches, Authorize returns an error that wraps
// [web.ErrUnauthenticated].
func (p *Policy) Authorize(r *http.Request) (web.Rights, error) {
	found, err := p.find(r)
	if err != nil {
		return nil, err
	}
	caller.SetName(r.Context(), found.name)
	caller.SetLimit(r.Context(), found.limit)
	return found.may, nil
}

// find identifies the caller of r. An invalid token is rejected even if the certificate is valid.
func (p *Policy) find(r *http.Request) (*policyEntry, error) {
	if header := r.Header.Get("Authorization"); header != "" {
		scheme, token, _ := strings.Cut(header, " ")
		if !strings.EqualFold(scheme, "bearer") {
			return nil, fmt.Errorf("%w: unsupported scheme, use Authorization: Bearer TOKEN", web.ErrUnauthenticated)
		}
		if found := p.byToken[SumOf(strings.TrimSpace(token))]; found != nil {
			return found, nil
		}
		return nil, fmt.Errorf("%w: unknown token", web.ErrUnauthenticated)
	}
	for _, name := range Clients(r) {
		if found := p.byCertificate[name]; found != nil {
			return found, nil
		}
	}
	return nil, unidentified(r, "a bearer token or a client certificate listed in the policy")
}

// levels has the permissions that include those before them.
var levels = []web.Right{web.Read, web.Write, web.Declare, web.Admin}

// may implements web.Rights. There are no deny rules: a grant covers the whole subtree.
func (c *policyEntry) may(right web.Right, path tree.Path) bool {
	return slices.ContainsFunc(c.grants, func(g grant) bool {
		asked := slices.Index(levels, right)
		included := g.right == right || asked >= 0 && slices.Index(levels, g.right) > asked || right == web.History && g.right == web.Admin
		return included && path.HasPrefix(g.path)
	})
}

// Clients returns the gstate client names in the TLS certificate that r's client
// presented. It returns nil if there is no certificate, or if the certificate is
// unverified, has expired or names no client.
func Clients(r *http.Request) []string {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || time.Now().After(r.TLS.PeerCertificates[0].NotAfter) {
		return nil
	}
	var names []string
	for _, name := range certs.Names(r.TLS.PeerCertificates[0]) {
		if name.Role == certs.RoleClient {
			names = append(names, name.ID)
		}
	}
	return names
}

func allowAll(web.Right, tree.Path) bool { return true }

// Certificates grants full access to any request with a verified, unexpired gstate
// client certificate. For other requests it returns an error that wraps
// [web.ErrUnauthenticated]. Use it as [web.Config.Authorize] on a server that
// verifies client certificates against the cluster's CA; package certs provides the
// TLS configuration.
func Certificates(r *http.Request) (web.Rights, error) {
	names := Clients(r)
	if len(names) == 0 {
		return nil, unidentified(r, "a client certificate")
	}
	web.SetAuthor(r, names[0])
	return allowAll, nil
}

// Everyone grants full access to every request, including backups, restores and changes of
// membership. Use it as [web.Config.Authorize] in tests, or where something in front of the handler
// admits only callers that may do all that.
func Everyone(*http.Request) (web.Rights, error) { return allowAll, nil }

// Local grants full access to a request that comes from a loopback address or through a Unix socket,
// and whose Host header is "localhost" or an IP address. The second condition stops DNS rebinding attacks
// by web pages. A request with the header Forwarded, X-Forwarded-For or X-Real-IP comes from a proxy, and is not
// local. For other requests, Local returns an error that wraps [web.ErrUnauthenticated].
//
// Behind a proxy, use [OpenFile], or [Everyone] if the proxy admits only trusted callers. A proxy on the same machine
// that sends none of these headers looks like a local caller, whoever its own callers are.
func Local(r *http.Request) (web.Rights, error) {
	if !isLocalPeer(r) {
		return nil, fmt.Errorf("%w: unauthenticated access is allowed only from this machine, not from %.60q", web.ErrUnauthenticated, r.RemoteAddr)
	}
	for _, name := range forwardingHeaders {
		if len(r.Header.Values(name)) > 0 {
			return nil, fmt.Errorf("%w: unauthenticated access is allowed only from this machine, but the header %s shows a proxy; "+
				"identify its callers with --policy (policy.OpenFile in Go), or use --insecure-anonymous (policy.Everyone) if the proxy admits only trusted callers",
				web.ErrUnauthenticated, name)
		}
	}
	host := (&url.URL{Host: r.Host}).Hostname()
	_, err := netip.ParseAddr(host)
	if err != nil && !strings.EqualFold(host, "localhost") {
		return nil, fmt.Errorf("%w: unauthenticated access is allowed only through localhost or an IP address, not host %.60q",
			web.ErrUnauthenticated, host)
	}
	return allowAll, nil
}

// forwardingHeaders are those in which a proxy names its client. Their values prove nothing: the client may have
// chosen them, and a second proxy reports the first as a local client.
var forwardingHeaders = [...]string{"Forwarded", "X-Forwarded-For", "X-Real-IP"}

func isLocalPeer(r *http.Request) bool {
	_, unix := r.Context().Value(http.LocalAddrContextKey).(*net.UnixAddr)
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	return unix || err == nil && peer.Addr().IsLoopback()
}

// NewToken returns a new bearer token: 256 random bits in base64url, after the
// prefix "gstate_" for secret scanners to match. Give the token to the client and
// put its hash, from [SumOf], in the policy.
func NewToken() string {
	var random [32]byte
	_, _ = rand.Read(random[:]) // never fails
	return "gstate_" + base64.RawURLEncoding.EncodeToString(random[:])
}
