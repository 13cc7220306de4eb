package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

func TestEmptySettingIsAnErrorOnlyIfItMayRemoveAProtection(t *testing.T) {
	tier.Long(t)
	// The log level keeps a node from starting if the empty value is accepted.
	const accepted = "--log-level"
	run := func(t *testing.T, want string, args ...string) {
		t.Helper()
		clitest.Run(t.Context(), "", append([]string{"run", "--log-level", "none"}, args...)...).Check(t, cli.ExitUsage, "", want)
	}
	for _, name := range []string{"backup-recipient", "backup-to", "restore-from", "certs", "policy", "config"} {
		for _, value := range []string{"", " ", ","} {
			run(t, "the value is empty", "--"+name, value)
		}
	}
	run(t, "the value is empty", "--backup-recipient", "key", "--backup-recipient", "")
	run(t, accepted, "--join-token", "", "--mirror-token", "", "--backup-identity", "")

	// Each case has the empty setting, and then the other flags.
	for test, refused := range map[string]bool{
		"backup-to": false, "restore-from": false, "backup-identity": false, "config": false, "join-token": false, "mirror-token": false,
		"backup-recipient": false, "backup-recipient --backup-to d": true, "backup-recipient --backup-to d --backup-recipient key": false,
		"certs": true, "certs --insecure-plaintext": false, "certs --dev": false, "certs --dev=false": true, "certs --dev --policy p": true,
		"policy": true, "policy --insecure-anonymous": false, "policy --dev": false, "policy --dev --certs d": true,
	} {
		t.Run(test, func(t *testing.T) {
			name, flags, want := strings.Fields(test)[0], strings.Fields(test)[1:], accepted
			if refused {
				want = "has no value"
			}
			for _, value := range []string{"", "''", "null", "[]"} {
				if name != "config" {
					run(t, want, append(flags, "--config", clitest.File(t, "node.yaml", fmt.Sprintf("%s: %s", name, value)))...)
				}
			}
			t.Setenv("GSTATE_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")), "")
			run(t, want, flags...)
		})
	}
}

func TestClientAcceptsEmptyCredentialsUnlessItsTokenWouldBeExposed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"status":401,"code":"unauthenticated","detail":"who are you"}`)
	}))
	defer server.Close()
	get := []string{"get", "x", "--addr", server.Listener.Addr().String(), "--token-file", ""}
	t.Setenv("GSTATE_CERTS", "")
	clitest.Run(t.Context(), "", get...).Check(t, cli.ExitForbidden, "", "who are you")
	clitest.Run(t.Context(), "", append(get, "--certs", "")...).Check(t, cli.ExitUsage, "", "the value is empty")
	t.Setenv("GSTATE_TOKEN", "secret")
	clitest.Run(t.Context(), "", get...).Check(t, cli.ExitUsage, "", "GSTATE_CERTS has no value")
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
		{"GET", "/healthz/node", origin, origin, http.StatusOK},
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
