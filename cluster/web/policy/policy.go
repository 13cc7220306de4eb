package policy

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// Policy maps callers' credentials to their permissions. Create one with [Parse].
// It is immutable and safe for concurrent use.
type Policy struct {
	callers []caller
}

// caller is one entry of a policy.
type caller struct {
	name string
	// token is the hash of the caller's token, or zero if the caller has no token.
	token Sum
	// certificate is the name in the caller's client certificate, or empty.
	certificate string
	grants      []grant
}

// grant is a permission on the subtree at path.
type grant struct {
	right web.Right
	path  tree.Path
}

// Sum is the SHA-256 hash of a bearer token. A token from [NewToken] cannot be
// recovered from its hash, so a policy file need not be kept secret.
type Sum [sha256.Size]byte

// SumOf returns the SHA-256 hash of token.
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
	web.SetAuthor(r, found.name)
	return found.may, nil
}

// find identifies the caller of r. An invalid token is rejected even if the certificate is valid.
func (p *Policy) find(r *http.Request) (*caller, error) {
	if header := r.Header.Get("Authorization"); header != "" {
		scheme, token, _ := strings.Cut(header, " ")
		if !strings.EqualFold(scheme, "bearer") {
			return nil, fmt.Errorf("%w: unsupported scheme, use Authorization: Bearer TOKEN", web.ErrUnauthenticated)
		}
		return p.byToken(SumOf(strings.TrimSpace(token)))
	}
	for _, name := range Clients(r) {
		at := slices.IndexFunc(p.callers, func(c caller) bool { return c.certificate == name })
		if at >= 0 {
			return &p.callers[at], nil
		}
	}
	return nil, fmt.Errorf("%w: a bearer token or a client certificate listed in the policy is required", web.ErrUnauthenticated)
}

// byToken returns the caller with the given token hash. It compares all entries in constant time, to
// avoid a timing side channel.
func (p *Policy) byToken(sum Sum) (*caller, error) {
	var found *caller
	for i := range p.callers {
		if subtle.ConstantTimeCompare(p.callers[i].token[:], sum[:]) == 1 {
			found = &p.callers[i]
		}
	}
	if found == nil {
		return nil, fmt.Errorf("%w: unknown token", web.ErrUnauthenticated)
	}
	return found, nil
}

// may implements web.Rights. There are no deny rules: a grant covers the whole subtree.
func (c *caller) may(right web.Right, path tree.Path) bool {
	return slices.ContainsFunc(c.grants, func(g grant) bool {
		included := g.right == right || g.right > right && g.right != web.Metrics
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
