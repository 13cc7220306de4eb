package certs_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"

	"example.com/gstate/transport/certs"
)

func TestConfirmNamesTheURIThatACommonNameCannotReplace(t *testing.T) {
	err := certs.Member("a").Confirm(&x509.Certificate{Subject: pkix.Name{CommonName: "a"}})
	if err == nil || !strings.Contains(err.Error(), `"CN=a" has no gstate identity: it needs the URI gstate://member/a`) {
		t.Errorf("got %v", err)
	}
}
