package policy_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport/certs"
)

func TestRefusalSaysWhatACertificateLacks(t *testing.T) {
	later := time.Now().Add(time.Hour)
	commonName, unverified := withCertificate(t, certs.Client("ops"), later), withCertificate(t, certs.Client("ops"), later)
	leaf := commonName.TLS.PeerCertificates[0]
	leaf.URIs, leaf.Subject.CommonName = nil, "ops"
	unverified.TLS.VerifiedChains = nil
	p := parse(t, example)
	wantRefusal := func(authorize func(*http.Request) (web.Rights, error), r *http.Request, want string) {
		t.Helper()
		_, err := authorize(r)
		if !errors.Is(err, web.ErrUnauthenticated) || !strings.Contains(err.Error()+"\n", want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for want, r := range map[string]*http.Request{
		`"CN=ops" names no client: it needs the URI gstate://client/NAME`: commonName,

		"needs the URI gstate://client/NAME": withCertificate(t, certs.Member("ops"), later),
		"names no client":                    withCertificate(t, certs.Name{Role: "clients", ID: "ops"}, later),
		"expired at 2001-09-09T01:46:40Z":    withCertificate(t, certs.Client("ops"), time.Unix(1e9, 0)),
		"is required\n":                      unverified,
	} {
		wantRefusal(p.Authorize, r, want)
		wantRefusal(policy.Certificates, r, want)
	}
	wantRefusal(p.Authorize, withCertificate(t, certs.Client("other"), later), "does not list the certificate of gstate://client/other")
}
