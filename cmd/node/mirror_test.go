package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/transport/certs"
)

// TestMirrorProcessServesTheCommands runs a member and a mirror as real processes with TLS.
func TestMirrorProcessServesTheCommands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	clitest.MustRun(t, "", "certs", "--out", dir, "--peers", "a=127.0.0.1:7001", "--mirror", "web", "--client", "ops")
	memberArgs := clitest.SingleNode(t, t.TempDir())
	mirrorArgs := []string{"run", "--mirror", "--id", "m", "--http", "127.0.0.1:0",
		"--join", strings.TrimPrefix(memberArgs[slices.Index(memberArgs, "--peers")+1], "a=")}
	member := clitest.Start(t, append(memberArgs, "--certs", path("member-a"))...)
	mirror := clitest.Start(t, append(mirrorArgs, "--certs", path("mirror-web"))...)
	memberURL := member.Await(t, `^member a is ready: (\S+) `)[0]
	mirrorURL := mirror.Await(t, `^mirror m is ready: (https://\S+) \(cluster gstate of 1 member, leader a,`)[0]

	expect := func(url, command string, code int, pattern string) {
		t.Helper()
		args := slices.Insert(strings.Fields(command), 1, "--addr", url, "--certs", path("client-ops"))
		got := clitest.Run(t.Context(), "", args...)
		if got.Code != code || !regexp.MustCompile(pattern).MatchString(got.Stdout+got.Stderr) {
			t.Errorf("%s: %+v, want exit status %d and %s", command, got, code, pattern)
		}
	}
	expect(mirrorURL, "set n 1", cli.ExitOK, `^revision 1\n$`)
	expect(memberURL, "get n", cli.ExitOK, `^1\n$`)
	expect(mirrorURL+","+memberURL, "status", cli.ExitOK, `(?s)\nm +mirror +a .*\nmirror m follows a.*\na has 1 mirror:`)
	expect(mirrorURL, "members", cli.ExitOK, `\nMIRRORS OF .*\na +1 `)
	expect(mirrorURL, "members mirrors", cli.ExitOK, `\nm +a +127\.0\.0\.1:`)
	expect(mirrorURL, "top --once --every 100ms", cli.ExitOK, `(?s)\nmirror m follows a.*\nMIRRORS OF `)
	expect(mirrorURL, "members remove a", cli.ExitUsage, "a mirror cannot change the membership")

	for _, url := range []string{memberURL, mirrorURL} {
		clitest.Run(t.Context(), "", "get", "n", "--addr", url, "--certs", path("mirror-web")).Check(t, cli.ExitForbidden, "", "a client certificate is required")
	}
	start := func(args []string, more ...string) clitest.Result {
		return clitest.Run(t.Context(), "", slices.Concat(args, more)...)
	}
	start(mirrorArgs, "--certs", path("client-ops")).Check(t, cli.ExitError, "", "not for a mirror; set --certs to a mirror directory")
	start(clitest.SingleNode(t, t.TempDir()), "--certs", path("mirror-web")).Check(t, cli.ExitError, "", "not for a member")
	start(mirrorArgs, "--certs", path("mirror-web"), "--cluster", "other", "--log-level", "off").Check(t, cli.ExitError, "", "use the same --cluster as the members")

	_ = member.Command.Process.Kill()
	member.Wait()
	expect(mirrorURL, "get n --read local", cli.ExitOK, `^1\n`)
	_ = mirror.Command.Process.Signal(os.Interrupt)
	if code := mirror.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr: %s", code, mirror.Stderr)
	}
}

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
