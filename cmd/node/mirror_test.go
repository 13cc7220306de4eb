package main

import (
	"path/filepath"
	"slices"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/transport/certs"
)

func TestMirrorCertificateIsNotValidForTheHostsOfMembers(t *testing.T) {
	dir := t.TempDir()
	clitest.MustRun(t, "", "certs", "--out", dir, "--mirror", "web", "--host", "members.test", "--mirror-host", "mirrors.test")
	certDir, err := certs.OpenFolder(filepath.Join(dir, "mirror-web"), func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	leaf := certDir.Credentials().Certificate.Leaf
	if names := certs.Names(leaf); !slices.Equal(names, []certs.Name{certs.Mirror("web")}) || !slices.Equal(leaf.DNSNames, []string{"mirrors.test", "localhost"}) {
		t.Errorf("names %v, hosts %q", names, leaf.DNSNames)
	}
	clitest.Run(t.Context(), "", "certs", "--out", dir, "--client", "ops", "--mirror-host", "h").Check(t, cli.ExitUsage, "", "--mirror-host needs --mirror")
}
