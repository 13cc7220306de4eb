package certs

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	// AuthorityValid is the validity period of a new CA: 10 years of 365 days.
	AuthorityValid = 10 * 365 * 24 * time.Hour

	// Valid is the default validity period of an issued certificate.
	Valid = 365 * 24 * time.Hour

	// clockSkew is how far a verifier's clock may lag behind the issuer's.
	clockSkew = 5 * time.Minute
)

// Authority is the certificate authority (CA) of one cluster. Any member
// certificate that it signs can connect to the cluster port. An Authority is not
// safe for concurrent use.
type Authority struct {
	certificate *x509.Certificate
	key         crypto.Signer
}

// Pair is a certificate and its private key.
type Pair struct {
	// Certificate and Key are PEM-encoded.
	Certificate, Key []byte
}

// Request describes a certificate to issue.
type Request struct {
	// Name is the identity of the holder.
	Name Name
	// Hosts lists the DNS names and IP addresses at which the holder serves HTTPS. A
	// client certificate needs none.
	Hosts []string
	// NotAfter is the expiry time. Zero means [Valid] from now. It is capped at the
	// expiry time of the CA.
	NotAfter time.Time
}

// NewAuthority creates a self-signed CA with a new ECDSA P-256 key, valid for
// [AuthorityValid].
func NewAuthority() (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "gstate authority"},
		NotBefore:             time.Now().Add(-clockSkew),
		NotAfter:              time.Now().Add(AuthorityValid),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	certificate, err := sign(template, template, key.Public(), key)
	return &Authority{certificate, key}, err
}

// ParseAuthority loads a CA from a pair such as [Authority.Pair] returns. It fails
// if the pair cannot be parsed, the key does not match, or the certificate is not a
// CA certificate.
func ParseAuthority(pair Pair) (*Authority, error) {
	parsed, err := pair.parse()
	if err != nil {
		return nil, err
	}
	key, ok := parsed.PrivateKey.(crypto.Signer)
	if !ok || !parsed.Leaf.IsCA {
		return nil, errors.New("not a CA certificate with a signing key")
	}
	return &Authority{parsed.Leaf, key}, nil
}

// Pair returns the CA's certificate and private key. Keep the key secret: its
// holder can issue member certificates.
func (a *Authority) Pair() (Pair, error) { return encode(a.certificate, a.key) }

// Issue generates an ECDSA P-256 key and returns it with a signed certificate. A
// member or mirror certificate is valid for server and client authentication, and
// any other for client authentication only. Validity starts 5 minutes in the past
// to allow for clock skew.
func (a *Authority) Issue(r Request) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	certificate, err := sign(a.template(r), a.certificate, key.Public(), a.key)
	if err != nil {
		return Pair{}, fmt.Errorf("issue certificate for %v: %w", r.Name, err)
	}
	return encode(certificate, key)
}

// template returns the certificate template for r. A node's certificate is valid for both server
// and client authentication.
func (a *Authority) template(r Request) *x509.Certificate {
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "gstate " + string(r.Name.Role)}, // informational only
		URIs:                  []*url.URL{r.Name.URI()},
		NotBefore:             time.Now().Add(-clockSkew),
		NotAfter:              r.NotAfter,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if r.Name.Role == RoleMember || r.Name.Role == RoleMirror { // a mirror may serve HTTPS
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	if r.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(Valid)
	}
	if template.NotAfter.After(a.certificate.NotAfter) {
		template.NotAfter = a.certificate.NotAfter
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}

// sign creates a certificate from template, with a random serial number.
func sign(template, parent *x509.Certificate, public crypto.PublicKey, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// encode returns the certificate and key in PEM.
func encode(certificate *x509.Certificate, key crypto.Signer) (Pair, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
	}, nil
}

// CheckIssuer returns an error if the trusted CAs do not include the CA that directly
// issued c.Certificate, or if they include a CA above it. With a CA above the issuer,
// such as an organization's root, every other CA below that one can create members.
//
// Unrelated CAs, as during a rotation, are not an error, and neither is an expired
// certificate. CheckIssuer does not block. transport.Open logs its error as a warning.
func (c Credentials) CheckIssuer() error {
	leaf := c.Certificate.Leaf
	switch {
	case leaf == nil:
		return errors.New("there is no certificate")
	case c.Authorities == nil:
		return errors.New("no CAs are given, so all of the system's root CAs are trusted")
	}
	options := x509.VerifyOptions{Roots: c.Authorities, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	direct, err := leaf.Verify(options)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); err != nil && !unknown {
		return nil // the certificate is invalid whichever CA is trusted
	}
	options.Intermediates = x509.NewCertPool()
	for _, encoded := range c.Certificate.Certificate {
		if sent, err := x509.ParseCertificate(encoded); err == nil && !sent.Equal(leaf) {
			options.Intermediates.AddCert(sent)
		}
	}
	if len(direct) == 0 {
		if above := trustedAbove(leaf, options); above != nil {
			return tooBroad(above, leaf)
		}
		return fmt.Errorf("the certificate's issuer %q is not a valid trusted CA", leaf.Issuer)
	}
	for _, chain := range direct {
		if above := trustedAbove(chain[len(chain)-1], options); len(chain) > 1 && above != nil {
			return tooBroad(above, leaf)
		}
	}
	return nil
}

// trustedAbove returns a trusted CA that is higher in the chain than certificate, or nil.
func trustedAbove(certificate *x509.Certificate, options x509.VerifyOptions) *x509.Certificate {
	if bytes.Equal(certificate.RawIssuer, certificate.RawSubject) && certificate.CheckSignatureFrom(certificate) == nil {
		return nil
	}
	// Verify looks no further if Raw is that of a trusted certificate, and a pool cannot be
	// listed. Signatures cover RawTBSCertificate, so a copy with another Raw still verifies.
	unlisted := *certificate
	unlisted.Raw = certificate.RawTBSCertificate
	chains, err := unlisted.Verify(options)
	if err != nil {
		return nil
	}
	return chains[0][len(chains[0])-1]
}

func tooBroad(trusted, leaf *x509.Certificate) error {
	return fmt.Errorf("the trusted CA %q is not the certificate's issuer %q but above it, so any other CA below it can create members", trusted.Subject, leaf.Issuer)
}

// scheme is the scheme of the URI that identifies a certificate's holder.
const scheme = "gstate"

// Name is the identity of a certificate's holder. It is stored as a URI subject
// alternative name, such as gstate://member/a or gstate://client/backup.
type Name struct {
	// Role distinguishes nodes from clients.
	Role Role
	// ID is the node ID or client name. Any non-empty text is preserved exactly.
	ID string
}

// Role is the type of a certificate's holder: a member, a mirror or a client.
type Role string

const (
	// RoleMember is a member of the cluster. Only this role may take part in Raft or join.
	RoleMember Role = "member"
	// RoleMirror may connect to the cluster port to read and write the whole tree, but
	// cannot vote or change the membership.
	RoleMirror Role = "mirror"
	// RoleClient is a client of the HTTP API.
	RoleClient Role = "client"
)

// Member returns the identity of the node with the given ID.
func Member(id string) Name { return Name{RoleMember, id} }

// Mirror returns the identity of a group of mirrors. Any number of instances can share one
// certificate, and name need not be their ID.
func Mirror(name string) Name { return Name{RoleMirror, name} }

// Client returns the identity of the HTTP client with the given name.
func Client(name string) Name { return Name{RoleClient, name} }

// URI returns n as the URI that is stored in a certificate.
func (n Name) URI() *url.URL {
	return &url.URL{Scheme: scheme, Host: string(n.Role), Path: "/" + n.ID, RawPath: "/" + url.PathEscape(n.ID)}
}

// String returns the URI as text, such as "gstate://member/a".
func (n Name) String() string { return n.URI().String() }

// Names returns the gstate identities in a certificate. It ignores other URIs,
// unknown roles and empty IDs. It does not verify the certificate.
func Names(certificate *x509.Certificate) []Name {
	var names []Name
	for _, uri := range certificate.URIs {
		name := Name{Role(uri.Host), strings.TrimPrefix(uri.Path, "/")}
		if uri.Scheme == scheme && slices.Contains([]Role{RoleMember, RoleMirror, RoleClient}, name.Role) && name.ID != "" {
			names = append(names, name)
		}
	}
	return names
}

// Confirm returns nil if the certificate contains the identity n, and otherwise an
// error that lists the identities it does contain. It does not verify the
// certificate's signature or expiry.
func (n Name) Confirm(certificate *x509.Certificate) error {
	names := Names(certificate)
	if slices.Contains(names, n) {
		return nil
	}
	if len(names) == 0 {
		return fmt.Errorf("the certificate %q has no gstate identity: it needs the URI %v as a subject alternative name, because the common name is not used",
			certificate.Subject, n)
	}
	return fmt.Errorf("the certificate was issued for %q, not for %v", names, n)
}
