package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
)

func TestNodeThatWaitsToJoinIsHealthyAndExitsCleanly(t *testing.T) {
	// The join address accepts the request and never responds.
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	addresses, err := freeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	node := startProgram(t, "run", "--id", "d", "--data", t.TempDir(), "--join-token", "secret",
		"--join", mute.Addr().String(), "--advertise", addresses[0], "--http", addresses[1])
	_ = mute.(*net.TCPListener).SetDeadline(time.Now().Add(testTimeout))
	joining, err := mute.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer joining.Close()

	client := http.Client{Timeout: testTimeout}
	for target, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable} {
		response, err := client.Get("http://" + addresses[1] + target)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("%s: status %d, want %d", target, response.StatusCode, want)
		}
	}
	runProgram(t.Context(), "", "get", "x", "--addr", addresses[1], "--timeout", "50ms").check(t, exitUnavailable, "", "")
	if err := node.command.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := node.wait(); code != exitOK {
		t.Errorf("exit status %d; stderr: %s", code, node.stderr)
	}
}

func TestRequestsWaitBrieflyForTheNodeToOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for couch, want := range map[bool]string{false: `"code":"not_ready"`, true: `"error":"service_unavailable"`} {
			handler := newStartupHandler(couch)
			get := func() *httptest.ResponseRecorder {
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/x", nil))
				return response
			}
			if got := get(); got.Code != http.StatusServiceUnavailable || !strings.Contains(got.Body.String(), want) {
				t.Errorf("before the node opens: %d %s", got.Code, got.Body)
			}
			time.AfterFunc(startupWait/2, func() {
				handler.open(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "served") }))
			})
			if got := get(); got.Body.String() != "served" {
				t.Errorf("while the node opens: %d %s", got.Code, got.Body)
			}
		}
	})
}

func TestSignalEndsAStartThatCannotBeInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reading := make(chan struct{})
		defer close(reading)
		node, err := openUntil(ctx, func(context.Context) (*cluster.Node, error) {
			<-reading
			return nil, io.ErrUnexpectedEOF
		})
		if node != nil || err != nil {
			t.Errorf("openUntil = %v, %v; want neither", node, err)
		}
	})
}
