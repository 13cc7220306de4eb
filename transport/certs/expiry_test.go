package certs

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestExpiresIsTheEarliestEndInTheChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		issuer, err := NewAuthority()
		check(err)
		root, err := NewAuthority()
		check(err)
		own, err := issuer.Issue(Request{Name: Member("a")})
		check(err)
		start := time.Now()
		// certify returns a certificate for the key of ca.
		certify := func(ca, parent *Authority, days int) []byte {
			template := *ca.certificate
			template.NotAfter, template.MaxPathLen, template.MaxPathLenZero = start.Add(time.Duration(days)*24*time.Hour), -1, false
			signed, err := sign(&template, parent.certificate, ca.key.Public(), parent.key)
			check(err)
			pair, err := encode(signed, ca.key)
			check(err)
			return pair.Certificate
		}
		for range 2 { // before and after the short certificates expire
			for name, c := range map[string]struct {
				sent, trusted []byte
				days          time.Duration
			}{
				"leaf":         {nil, certify(issuer, issuer, 900), 365},
				"CA":           {nil, certify(issuer, issuer, 5), 5},
				"intermediate": {certify(issuer, root, 5), certify(root, root, 900), 5},
				"root":         {certify(issuer, root, 900), certify(root, root, 5), 5},
				"unrelated CA": {nil, slices.Concat(certify(root, root, 5), certify(issuer, issuer, 900)), 365},
				"renewed CA":   {nil, slices.Concat(certify(issuer, issuer, 5), certify(issuer, issuer, 90)), 90},
				"no chain":     {nil, certify(root, root, 5), 365},
			} {
				credentials, err := ParseCredentials(Pair{slices.Concat(own.Certificate, c.sent), own.Key}, c.trusted)
				check(err)
				if got := credentials.Expires().Sub(start) / (24 * time.Hour); got != c.days {
					t.Errorf("%s after %v: got %d days, want %d", name, time.Since(start), got, c.days)
				}
			}
			time.Sleep(6 * 24 * time.Hour)
		}
	})
}
