//go:build unix

package server_test

import (
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

func TestNodeThatWaitsToJoinIsHealthyAndExitsCleanly(t *testing.T) {
	// The join address accepts the request and never responds.
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	addresses, err := proc.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	node := clitest.Start(t, "run", "--id", "d", "--data", t.TempDir(), "--join-token", "secret",
		"--join", mute.Addr().String(), "--advertise", addresses[0], "--http", addresses[1])
	_ = mute.(*net.TCPListener).SetDeadline(time.Now().Add(clitest.Timeout))
	joining, err := mute.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer joining.Close()

	client := http.Client{Timeout: clitest.Timeout}
	for target, want := range map[string]int{
		"/healthz": http.StatusOK, "/healthz/node": http.StatusOK,
		"/readyz": http.StatusServiceUnavailable, "/readyz/node": http.StatusServiceUnavailable,
	} {
		response, err := client.Get("http://" + addresses[1] + target)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("%s: status %d, want %d", target, response.StatusCode, want)
		}
	}
	clitest.Run(t.Context(), "", "get", "x", "--addr", addresses[1], "--timeout", "50ms").Check(t, cli.ExitUnavailable, "", "")
	if err := node.Command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := node.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d; stderr: %s", code, node.Stderr)
	}
}
