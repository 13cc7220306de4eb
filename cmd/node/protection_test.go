package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

func TestEmptyProtectiveSettingIsAnError(t *testing.T) {
	// The log level is checked last, and keeps a node from starting if the empty value is accepted.
	run := func(args ...string) []string { return append([]string{"run", "--dev", "--log-level", "none"}, args...) }
	for _, name := range []string{"backup-recipient", "backup-identity", "backup-to", "restore-from", "certs", "policy", "join-token", "mirror-token", "config"} {
		t.Run(name, func(t *testing.T) {
			for _, value := range []string{"", " ", ","} {
				clitest.Run(t.Context(), "", run("--"+name, value)...).Check(t, cli.ExitUsage, "", "the value is empty")
			}
			for _, value := range []string{"", "''", "null", "[]"} {
				if name != "config" {
					clitest.Run(t.Context(), "", run("--config", clitest.File(t, "node.yaml", name+": "+value))...).Check(t, cli.ExitUsage, "", fmt.Sprintf("%q has no value", name))
				}
			}
			variable := "GSTATE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
			want := variable + " has no value"
			if strings.HasSuffix(name, "-token") {
				want = "--log-level" // the shipped environment file has an empty token
			}
			t.Setenv(variable, "")
			clitest.Run(t.Context(), "", run()...).Check(t, cli.ExitUsage, "", want)
		})
	}
	recipient := newDisaster(t, "").recipient
	for _, args := range [][]string{
		run("--backup-recipient", recipient, "--backup-recipient", ""),
		{"verify", "missing", "--backup-identity", ""},
		{"get", "x", "--addr", "127.0.0.1:1", "--certs", ""},
		{"get", "x", "--addr", "127.0.0.1:1", "--token-file", ""},
	} {
		clitest.Run(t.Context(), "", args...).Check(t, cli.ExitUsage, "", "the value is empty")
	}
	t.Setenv("GSTATE_BACKUP_RECIPIENT", "")
	clitest.Run(t.Context(), "", run("--backup-recipient", recipient)...).Check(t, cli.ExitUsage, "", "--log-level")
}

func TestPageOfAnAllowedOriginCanReadThatANodeIsStarting(t *testing.T) {
	t.Parallel()
	const origin = "https://app.example.com"
	free, err := proc.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	// A mirror keeps starting until it finds a member.
	node := clitest.StartFor(t, time.Minute, "run", "--mirror", "--join", free[1], "--mirror-token", "a token that only this test uses", "--http", free[0], "--cors-origin", origin)
	defer node.Wait()
	defer node.Command.Process.Kill()
	for _, test := range []struct {
		method, path, origin, allowed string
		status                        int
	}{
		{"GET", "/healthz", origin, origin, http.StatusOK},
		{"GET", "/readyz", origin, origin, http.StatusServiceUnavailable},
		{"PUT", "/v1/state/x?timeout=1ms", origin, origin, http.StatusServiceUnavailable},
		{"OPTIONS", "/v1/state/x", origin, origin, http.StatusNoContent},
		{"GET", "/readyz", "https://other.example.com", "", http.StatusServiceUnavailable},
	} {
		request, _ := http.NewRequestWithContext(t.Context(), test.method, "http://"+free[0]+test.path, nil)
		request.Header = http.Header{"Origin": {test.origin}, "Access-Control-Request-Method": {"PUT"}}
		response, err := http.DefaultClient.Do(request)
		for deadline := time.Now().Add(time.Minute); err != nil && time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
			response, err = http.DefaultClient.Do(request)
		}
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != test.status || response.Header.Get("Access-Control-Allow-Origin") != test.allowed {
			t.Errorf("%+v: status %d, header %v", test, response.StatusCode, response.Header)
		}
	}
}
