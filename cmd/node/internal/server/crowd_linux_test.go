package server_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

// limitedNode is a process of gstate run that may open 1,024 files.
type limitedNode struct {
	t       *testing.T
	address string
}

func startLimitedNode(t *testing.T) limitedNode {
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	addresses, err := proc.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(t.Context(), "/bin/sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh", program, "run", "--id", "a", "--data", t.TempDir(),
		"--peers", "a="+addresses[0], "--http", addresses[1])
	command.Env = append(os.Environ(), clitest.AsProgram+"=1")
	process := clitest.StartCommand(t, command)
	t.Cleanup(func() { process.Wait() })
	process.Await(t, "member a is ready")
	return limitedNode{t, addresses[1]}
}

func (n limitedNode) dial() net.Conn {
	conn, err := net.Dial("tcp", n.address)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(clitest.Timeout))
	return conn
}

func (n limitedNode) send(conn net.Conn, request, body string) net.Conn {
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", request, n.address, len(body), body)
	return conn
}

func (n limitedNode) receive(conn net.Conn, request string, want int) io.Reader {
	n.t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || response.StatusCode != want {
		n.t.Fatalf("%s: %v, %v, want status %d", request, response, err, want)
	}
	return response.Body
}

// call makes a request on a new connection, which stays open.
func (n limitedNode) call(request, body string, want int) io.Reader {
	n.t.Helper()
	return n.receive(n.send(n.dial(), request, body), request+" "+body, want)
}

func TestBurstOfWritersBesideWatchesIsServed(t *testing.T) {
	tier.Long(t)
	n := startLimitedNode(t)
	for range 760 {
		n.call("GET /v1/watch?path=unchanged", "", 200)
	}
	var writers []net.Conn
	for range 150 {
		writers = append(writers, n.dial())
	}
	for _, conn := range writers {
		n.send(conn, "PUT /v1/state/n", "1")
	}
	for _, conn := range writers {
		n.receive(conn, "a write", 200)
	}
}

func TestWaitingRequestsLeaveDescriptorsForOthers(t *testing.T) {
	tier.Long(t)
	for name, waiting := range map[string]struct{ request, body string }{
		"task":     {"POST /v1/queue/take", `{"path":"empty","wait":"1m"}`},
		"lock":     {"POST /v1/lock/acquire", `{"path":"held","ttl":"10m","wait":"1m"}`},
		"revision": {"GET /v1/state?revision=1000000&timeout=1m", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := startLimitedNode(t)
			// An idle connection could be displaced, and leave a low descriptor to a request that should be refused.
			once := func(request, body string) []byte {
				conn := n.send(n.dial(), request, body)
				defer conn.Close()
				response, _ := io.ReadAll(n.receive(conn, request, 200))
				return response
			}
			held := once("POST /v1/lock/acquire", `{"path":"held","ttl":"10m"}`)
			for i := range 950 {
				if conn := n.send(n.dial(), waiting.request, waiting.body); i%50 == 0 {
					once("GET /healthz", "") // lets the node keep up
				} else if i == 949 {
					n.receive(conn, "the last waiting request", 429)
				}
			}
			n.call("POST /v1/queue/put", `{"path":"jobs","value":1}`, 200)
			n.call("POST /v1/lock/refresh", strings.Replace(string(held), "{", `{"ttl":"10m",`, 1), 200)
			n.call("GET /metrics", "", 200)

			// Requests that need not wait are served.
			n.call("POST /v1/queue/take", `{"path":"jobs","wait":"1m"}`, 200)
			n.call("POST /v1/queue/take", `{"path":"jobs","wait":"0s"}`, 200)
			n.call("GET /v1/state/jobs?revision=1", "", 200)
			first, _ := io.ReadAll(n.call("POST /v1/lock/acquire", `{"path":"free","ttl":"10m"}`, 200))

			// A refused waiter keeps the place that it has, and gets no new one.
			n.call("POST /v1/lock/acquire", `{"entry":"free.refused","ttl":"10m"}`, 429)
			var locked struct{ Revision uint64 }
			json.NewDecoder(n.call("POST /v1/lock/acquire", `{"entry":"free.next","ttl":"10m","wait":"0s"}`, 409)).Decode(&locked)
			next := fmt.Sprintf(`{"entry":"free.next","ttl":"10m","token":%d}`, locked.Revision)
			n.call("POST /v1/lock/acquire", next, 429)
			n.call("POST /v1/lock/release", string(first), 200)
			n.call("POST /v1/lock/acquire", next, 200)
		})
	}
}
