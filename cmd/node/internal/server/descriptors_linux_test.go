package server_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestSurplusWatchesLeaveDescriptorsForProbesWritesAndPeers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	program, err := os.Executable()
	must(err)
	addresses, err := proc.FreeAddresses(4)
	must(err)
	api, couch := addresses[2], addresses[3]
	command := exec.CommandContext(t.Context(), "/bin/sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh", program, "run", "--id", "a", "--data", t.TempDir(),
		"--peers", "a="+addresses[0]+",b="+addresses[1], "--http", api, "--couch", couch)
	command.Env = append(os.Environ(), clitest.AsProgram+"=1")
	limited := clitest.StartCommand(t, command)
	t.Cleanup(func() { limited.Wait() })
	cfg := cluster.Config{ID: "b", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "a", Address: addresses[0]}, {ID: "b", Address: addresses[1]}}}
	startPeer := func() *cluster.Node {
		peer, err := cluster.Open(clitest.Context(t), cfg)
		must(err)
		t.Cleanup(func() { peer.Close() })
		must(peer.WaitReady(clitest.Context(t)))
		_, err = peer.Set(clitest.Context(t), tree.Path{"peer"}, 1)
		must(err)
		return peer
	}
	peer := startPeer()
	limited.Await(t, "member a is ready")

	dial := func(address string) net.Conn {
		conn, err := net.Dial("tcp", address)
		must(err)
		t.Cleanup(func() { conn.Close() })
		must(conn.SetDeadline(time.Now().Add(clitest.Timeout)))
		return conn
	}
	get := func(path string) int {
		conn := dial(api)
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, api)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(err)
		return response.StatusCode
	}
	statuses := map[int]int{}
	for range 1100 {
		statuses[get("/v1/watch?path=unchanged")]++
	}
	if statuses[200] < 750 || statuses[200]+statuses[429] != 1100 {
		t.Errorf("the watches have the statuses %v", statuses)
	}
	for _, path := range []string{"/v1/status", "/v1/backup", "/metrics"} {
		if status := get(path); status != 200 {
			t.Errorf("%s has status %d", path, status)
		}
	}
	for range 300 { // idle connections on the other port
		dial(couch)
	}
	if status := get("/healthz"); status != 200 {
		t.Errorf("the probe has status %d", status)
	}
	clitest.MustRun(t, "", "set", "n", "1", "--addr", "http://"+api)
	must(peer.Close())
	startPeer()
	if log := limited.Stderr.String(); strings.Contains(log, "too many open files") {
		t.Errorf("the node has run out of descriptors:\n%s", log)
	}
}
