package certs

import (
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// Expires returns the earliest expiry time in the chain from c.Certificate to a trusted CA, which may
// be in the past. Trusted CAs outside the chain do not count. If there are several chains, as after a
// CA's certificate is renewed, the one that lasts longest counts. Without a certificate, Expires
// returns the zero time.
func (c Credentials) Expires() time.Time {
	leaf := c.Certificate.Leaf
	if leaf == nil {
		return time.Time{}
	}
	known := []*x509.Certificate{leaf}
	options := x509.VerifyOptions{Roots: c.Authorities, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, encoded := range c.Certificate.Certificate {
		if sent, err := x509.ParseCertificate(encoded); err == nil && !sent.Equal(leaf) {
			options.Intermediates.AddCert(sent)
			known = append(known, sent)
		}
	}
	// A pool cannot be listed, and Verify returns no expired chain. Such a chain was valid when the leaf was issued.
	for _, options.CurrentTime = range []time.Time{time.Now(), leaf.NotBefore.Add(clockSkew)} {
		chains, err := leaf.Verify(options)
		if err == nil {
			return earliestEnd(slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return earliestEnd(a).Compare(earliestEnd(b)) }))
		}
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
			known = append(known, invalid.Cert)
		}
	}
	return earliestEnd(known)
}

func earliestEnd(chain []*x509.Certificate) time.Time {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}
