//go:build unix

package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

// TestTokenIsAPasswordForClientsOfCouchDB calls a real node as an authorized, a forbidden and an
// unknown client.
func TestTokenIsAPasswordForClientsOfCouchDB(t *testing.T) {
	addresses, err := proc.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "token")
	sum := clitest.Run(t.Context(), "", "token", secret)
	token, err := cli.ReadToken(secret)
	if err != nil {
		t.Fatal(err)
	}
	rules := clitest.File(t, "policy.json", `{"app": {"token": "`+strings.TrimSpace(sum.Stdout)+`", "may": {"gstate.items": "write"}}}`)
	node := clitest.Start(t, append(clitest.SingleNode(t, t.TempDir()), "--couch", addresses[1], "--policy", rules)...)
	node.Await(t, clitest.ReadyLine)
	for _, test := range []struct {
		user, path string
		status     int
	}{
		{"x:" + token + "@", "items.1", http.StatusCreated},
		{"x:" + token + "@", "others.1", http.StatusForbidden},
		{"x:wrong@", "items.2", http.StatusUnauthorized},
		{"", "items.3", http.StatusUnauthorized},
	} {
		request, err := http.NewRequestWithContext(clitest.Context(t), http.MethodPut, "http://"+test.user+addresses[1]+"/gstate/"+test.path, strings.NewReader(`{"v":1}`))
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != test.status {
			t.Errorf("%s: %s %s, want %d", test.path, response.Status, text, test.status)
		}
	}
	_ = node.Command.Process.Signal(os.Interrupt)
	if code := node.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d: %s", code, node.Stderr)
	}
}

// TestMirrorProcessServesTheCommands runs a member and a mirror as real processes with TLS.
func TestMirrorProcessServesTheCommands(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	clitest.MustRun(t, "", "certs", "--out", dir, "--peers", "a=127.0.0.1:7001", "--mirror", "web", "--client", "ops")
	memberArgs := clitest.Initialized(t, clitest.SingleNode(t, t.TempDir()))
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

// TestTLSAndPolicyAuthorizeClients runs a real node with TLS and a policy, and calls it as an
// authorized, a forbidden and an unknown client.
func TestTLSAndPolicyAuthorizeClients(t *testing.T) {
	tier.Long(t)
	dir := t.TempDir()
	made := clitest.Run(t.Context(), "", "certs", "--out", dir, "--peers", "a=127.0.0.1:7001", "--client", "ops", "--days", "10")
	if made.Code != cli.ExitOK || strings.Count(made.Stdout, ": created") != 2 {
		t.Fatalf("%+v", made)
	}
	secret := filepath.Join(dir, "billing.token")
	sum := clitest.Run(t.Context(), "", "token", secret)
	rules := clitest.File(t, "policy.json", `{"ops": {"certificate": "ops", "may": {"": "admin"}}, "billing": {"token": "`+strings.TrimSpace(sum.Stdout)+`", "may": {"invoices": "write"}}}`)
	t.Setenv("GSTATE_JOIN_TOKEN", "open-sesame")
	node := clitest.Start(t, append(clitest.Initialized(t, clitest.SingleNode(t, t.TempDir())), "--certs", filepath.Join(dir, "member-a"), "--policy", rules, "--log-level", "trace")...)
	url := node.Await(t, `ready: (https://\S+) `)[0]

	ops := []string{"--addr", url, "--certs", filepath.Join(dir, "client-ops")}
	authority, err := os.ReadFile(filepath.Join(dir, "client-ops", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	billing := []string{"--addr", url, "--certs", filepath.Dir(clitest.File(t, "ca.crt", string(authority))), "--token-file", secret}
	call := func(as []string, args ...string) clitest.Result {
		return clitest.Run(t.Context(), "", append(args, as...)...)
	}
	call(ops, "set", "users.anna", "1").Check(t, cli.ExitOK, "revision 1\n", "")
	call(billing, "set", "invoices.7", "1").Check(t, cli.ExitOK, "revision 2\n", "")
	call(billing, "get", "users.anna").Check(t, cli.ExitForbidden, "", `read permission on "users.anna"`)
	clitest.Run(t.Context(), "", "get", "users", "--addr", url).Check(t, cli.ExitUnavailable, "", "unknown authority; set --certs to a client directory")
	clitest.Run(t.Context(), "", "get", "users", "--addr", strings.TrimPrefix(url, "https://")).Check(t, cli.ExitError, "", "used HTTP; set --certs")
	t.Setenv("GSTATE_TOKEN", "wrong")
	call(ops, "get", "invoices").Check(t, cli.ExitForbidden, "", "; authenticate with --certs")

	_ = node.Command.Process.Signal(os.Interrupt)
	if code := node.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d", code)
	}
	token, err := cli.ReadToken(secret)
	if err != nil {
		t.Fatal(err)
	}
	log := node.Stderr.String()
	if strings.Contains(log, "[WARN]  node.http") {
		t.Errorf("unauthenticated clients can fill the log: %s", log)
	}
	for _, text := range []string{token, "open-sesame", "PRIVATE KEY", "wrong", strings.TrimPrefix(policy.SumOf(token).String(), "sha256:")} {
		if strings.Contains(log, text) {
			t.Errorf("the log has %q", text)
		}
	}
	if !strings.Contains(log, "certificate must be renewed") {
		t.Errorf("the log does not say that the certificate ends in 10 days: %s", log)
	}
}
