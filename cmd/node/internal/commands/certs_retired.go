package commands

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"example.com/gstate/internal/pemtext"
	"example.com/gstate/transport/certs"
)

// storeCA is the path of the CA's certificate within a certs.Store.
const storeCA = "authority/" + certs.AuthorityFile

// whyRetired returns the evidence that the CA of a certs.Store is no longer in use, or "". The command
// contacts no node, so it relies on the files that a rotation leaves in and beside the store.
func whyRetired(store string) string {
	own := readCertificates(filepath.Join(store, storeCA))
	if len(own) == 0 {
		return ""
	}
	ca, parent := own[0], filepath.Join(store, "..")
	if time.Now().After(ca.NotAfter) {
		return "it expired on " + ca.NotAfter.Local().Format(time.DateOnly)
	}
	holders := filesIn(store, "*-*/"+certs.AuthorityFile)
	for _, file := range holders {
		if trusted := readCertificates(file); len(trusted) > 0 && !slices.ContainsFunc(trusted, func(c *x509.Certificate) bool {
			return hasSameKey(ca, c) || ca.CheckSignatureFrom(c) == nil
		}) {
			return file + " does not trust it"
		}
	}
	for _, file := range append(holders, filesIn(parent, "*.crt")...) {
		if hasSuccessor(readCertificates(file), ca) {
			return file + " lists it together with a newer CA"
		}
	}
	for _, file := range filesIn(parent, "*/"+storeCA) {
		other, next := filepath.Join(file, "..", ".."), readCertificates(file)
		if len(next) > 0 && next[0].NotBefore.After(ca.NotBefore) && !hasSameKey(ca, next[0]) && shareMember(store, other) {
			return fmt.Sprintf("%s has a newer CA for the same members", other)
		}
	}
	return ""
}

// hasSuccessor reports whether bundle has ca and a newer CA. Within one second, the order in the bundle decides.
func hasSuccessor(bundle []*x509.Certificate, ca *x509.Certificate) bool {
	slices.SortStableFunc(bundle, func(a, b *x509.Certificate) int { return a.NotBefore.Compare(b.NotBefore) })
	at := slices.IndexFunc(bundle, ca.Equal)
	return at >= 0 && slices.ContainsFunc(bundle[at+1:], func(c *x509.Certificate) bool {
		return c.IsCA && !hasSameKey(ca, c) && ca.CheckSignatureFrom(c) != nil
	})
}

func hasSameKey(a, b *x509.Certificate) bool {
	return slices.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// shareMember reports whether two stores have a certificate for the same member at the same hosts.
// The stores of two clusters often share member IDs, but not hosts.
func shareMember(store, other string) bool {
	return slices.ContainsFunc(filesIn(store, "member-*"), func(dir string) bool {
		a := readCertificates(filepath.Join(dir, certs.CertificateFile))
		b := readCertificates(filepath.Join(other, filepath.Base(dir), certs.CertificateFile))
		return len(a) > 0 && len(b) > 0 && slices.Equal(a[0].DNSNames, b[0].DNSNames) && slices.EqualFunc(a[0].IPAddresses, b[0].IPAddresses, net.IP.Equal)
	})
}

// filesIn returns the paths in dir that match a valid pattern. Unlike with filepath.Glob, dir is not a pattern.
func filesIn(dir, pattern string) []string {
	names, _ := fs.Glob(os.DirFS(dir), pattern)
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names
}

// readCertificates returns the certificates in a PEM file. The user has not named the file, so anything
// else counts as empty.
func readCertificates(path string) (found []*x509.Certificate) {
	const maxBytes = 1 << 20
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxBytes {
		return nil
	}
	text, _ := os.ReadFile(path)
	for block, rest := pem.Decode(pemtext.Clean(text)); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			found = append(found, certificate)
		}
	}
	return found
}
