package commands_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/transport/certs"
)

// A certificate cannot outlive its CA, so the printed expiry date must not either.
func TestCertsExpiryIsCappedByCA(t *testing.T) {
	dir := t.TempDir()
	said := clitest.MustRun(t, "", "certs", "--out", dir, "--client", "ops", "--days", "7300")
	certDir, err := certs.OpenFolder(filepath.Join(dir, "client-ops"), func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	ends := certDir.Credentials().Certificate.Leaf.NotAfter.Local().Format(time.DateOnly)
	if !strings.Contains(said, "valid until "+ends+", when the CA expires") {
		t.Errorf("it ends on %s, and certs says %q", ends, said)
	}
}
