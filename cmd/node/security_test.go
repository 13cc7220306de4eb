package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// TestTLSAndPolicyAuthorizeClients runs a real node with TLS and a policy, and calls it as an
// authorized, a forbidden and an unknown client.
func TestTLSAndPolicyAuthorizeClients(t *testing.T) {
	dir := t.TempDir()
	made := clitest.Run(t.Context(), "", "certs", "--out", dir, "--peers", "a=127.0.0.1:7001", "--client", "ops", "--days", "10")
	if made.Code != cli.ExitOK || strings.Count(made.Stdout, ": created") != 2 {
		t.Fatalf("%+v", made)
	}
	secret := filepath.Join(dir, "billing.token")
	sum := clitest.Run(t.Context(), "", "token", secret)
	rules := clitest.File(t, "policy.json", `{"ops": {"certificate": "ops", "may": {"": "admin"}}, "billing": {"token": "`+strings.TrimSpace(sum.Stdout)+`", "may": {"invoices": "write"}}}`)
	t.Setenv("GSTATE_JOIN_TOKEN", "open-sesame")
	node := clitest.Start(t, append(clitest.SingleNode(t, t.TempDir()), "--certs", filepath.Join(dir, "member-a"), "--policy", rules, "--log-level", "trace")...)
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

func TestInsecureNodeIsLoopbackOnly(t *testing.T) {
	tests := []struct{ name, flags, stderr string }{
		{"HTTP in plain text", "--http 0.0.0.0:0", "HTTP without TLS is allowed only on loopback addresses; create certificates"},
		{"HTTP for everybody", "--http 0.0.0.0:0 --insecure-plaintext", "without --certs or --policy is allowed only on loopback addresses"},
		{"members in plain text", "--listen 0.0.0.0:0", "; create certificates with 'node certs'"},
		{"a contradiction of certificates", "--certs x --insecure-plaintext", "--insecure-plaintext conflicts with --certs"},
		{"a contradiction of rights", "--policy x --insecure-anonymous", "--insecure-anonymous conflicts with --policy"},
		{"certificates that are not there", "--certs nowhere", "no such file or directory; set --certs to a member directory created by 'node certs'"},
		{"a policy that is not there", "--policy nowhere", "no such file or directory; see 'node token --help'"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got := clitest.Run(t.Context(), "", append(clitest.SingleNode(t, t.TempDir()), strings.Fields(test.flags)...)...)
			if got.Code == cli.ExitOK || !strings.Contains(got.Stderr, test.stderr) {
				t.Errorf("status %d, stderr %s", got.Code, got.Stderr)
			}
		})
	}
}

func TestSecretsAreNeverOverwritten(t *testing.T) {
	path := clitest.File(t, "token", "old\n")
	clitest.Run(t.Context(), "", "token", path).Check(t, cli.ExitError, "", "file exists; choose another file name")
	if token, err := cli.ReadToken(path); token != "old" || err != nil {
		t.Errorf("%q, %v", token, err)
	}
	dir := t.TempDir()
	for want, run := range []string{"first", "second"} {
		got := clitest.Run(t.Context(), "", "certs", "--out", dir, "--client", "ops")
		if strings.Contains(got.Stdout, "left unchanged") != (want == 1) {
			t.Errorf("the %s run: %+v", run, got)
		}
	}
}

func TestTokenFileIsReadWithCare(t *testing.T) {
	for _, text := range []string{"", " \n", "two tokens", "two\nlines"} {
		path := clitest.File(t, "token", text)
		got := clitest.Run(t.Context(), "", "get", "a", "--token-file", path)
		got.Check(t, cli.ExitUsage, "", "want a file with one token")
		if text != "" && strings.Contains(got.Stderr, "two") {
			t.Errorf("the error has what is in the file: %s", got.Stderr)
		}
	}
}
