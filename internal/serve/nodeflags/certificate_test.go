package nodeflags

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/transport/certs"
)

// commonNameOnly returns a certificate directory whose self-signed certificate has no URI.
func commonNameOnly(t *testing.T) string {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "a"}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, block := range map[string]*pem.Block{
		certs.AuthorityFile:   {Type: "CERTIFICATE", Bytes: certificate},
		certs.CertificateFile: {Type: "CERTIFICATE", Bytes: certificate},
		certs.KeyFile:         {Type: "PRIVATE KEY", Bytes: key},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRefusalOfACommonNameNamesTheURI(t *testing.T) {
	dir := commonNameOnly(t)
	for uri, config := range map[string]cluster.Config{
		"gstate://member/a":    {ID: "a"},
		"gstate://member/ID":   {},
		"gstate://mirror/NAME": {ID: "a", Mirror: true},
	} {
		node := Node{Config: config, Certs: dir}
		err := node.Connect(hclog.NewNullLogger())
		if want := `"CN=a" has no gstate identity: it needs the URI ` + uri + " "; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
