//go:build unix

package members

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// instanceVariable makes the test binary run an instance. It has the instance's ID, its directory and all addresses.
const instanceVariable = "GSTATE_TEST_INSTANCE"

var instanceIDs = []string{"a", "b", "c"}

// TestInstanceProcess is the child process of the test below. It prints its URL, and serves until its input ends.
func TestInstanceProcess(t *testing.T) {
	arguments := strings.Split(os.Getenv(instanceVariable), "\n")
	if len(arguments) < 2 {
		t.Skip("runs only as a child process")
	}
	cfg := cluster.Config{ID: arguments[0], Dir: arguments[1], Logger: hclog.NewNullLogger()}
	for i, address := range arguments[2:] {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: instanceIDs[i], Address: address})
	}
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	routes := http.NewServeMux()
	routes.HandleFunc("/compute", func(http.ResponseWriter, *http.Request) {
		for began := time.Now(); time.Since(began) < 10*time.Millisecond; {
		}
	})
	routes.HandleFunc("/write", func(w http.ResponseWriter, r *http.Request) {
		if _, err := node.Apply(r.Context(), cluster.Add(tree.Path{"n"}, 1)); err == nil {
			fmt.Fprint(w, node.Status().Leader)
		}
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go http.Serve(listener, routes)
	fmt.Printf("http://%s\n", listener.Addr())
	io.Copy(io.Discard, os.Stdin)
}

// instance is a process with one CPU.
type instance struct {
	url     string
	process *os.Process
}

// get returns the body of a response, or "" after an error.
func (i instance) get(ctx context.Context, client *http.Client, route string) string {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, i.url+route, nil)
	response, err := client.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

func startInstances(t *testing.T) map[string]instance {
	var addresses []string
	var reserved []net.Listener
	for range instanceIDs {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		addresses, reserved = append(addresses, listener.Addr().String()), append(reserved, listener)
	}
	instances, outputs := map[string]instance{}, map[string]io.Reader{}
	for i, id := range instanceIDs {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestInstanceProcess$")
		child.Env = append(os.Environ(), "GOMAXPROCS=1", instanceVariable+"="+strings.Join(append([]string{id, t.TempDir()}, addresses...), "\n"))
		_, _ = child.StdinPipe() // only the start can fail
		outputs[id], _ = child.StdoutPipe()
		reserved[i].Close()
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { child.Wait() })
		instances[id] = instance{process: child.Process}
	}
	for id, i := range instances {
		line, _ := bufio.NewReader(outputs[id]).ReadString('\n')
		if i.url = strings.TrimSpace(line); !strings.HasPrefix(line, "http://") {
			t.Fatalf("instance %s printed %q", id, line)
		}
		instances[id] = i
	}
	return instances
}

func TestLeaderInABusyProcessYields(t *testing.T) {
	tier.Slow(t)
	for name, disturb := range map[string]func(ctx context.Context, client *http.Client, leader instance){
		"ten clients of a handler that computes": func(ctx context.Context, client *http.Client, leader instance) {
			var clients sync.WaitGroup
			for range 10 {
				clients.Go(func() {
					for ctx.Err() == nil {
						leader.get(ctx, client, "/compute")
					}
				})
			}
			clients.Wait()
		},
		"stopped for 80 of every 100 ms": func(ctx context.Context, _ *http.Client, leader instance) {
			for ctx.Err() == nil {
				leader.process.Signal(syscall.SIGSTOP)
				time.Sleep(80 * time.Millisecond)
				leader.process.Signal(syscall.SIGCONT)
				time.Sleep(20 * time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			instances := startInstances(t)
			client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
			defer client.CloseIdleConnections()
			var load sync.WaitGroup
			defer load.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			// writeUntil writes through a member, and returns the last leader and the median latency.
			writeUntil := func(id string, done func(leader string, writes int) bool) (leader string, median time.Duration) {
				var latencies []time.Duration
				for ; leader == "" || !done(leader, len(latencies)); time.Sleep(37 * time.Millisecond) {
					began := time.Now()
					if leader = instances[id].get(ctx, client, "/write"); ctx.Err() != nil {
						t.Fatalf("the leader has not changed in a minute, and %d writes took %v", len(latencies), latencies)
					}
					latencies = append(latencies, time.Since(began))
				}
				slices.Sort(latencies)
				return leader, latencies[len(latencies)/2]
			}
			enough := func(_ string, writes int) bool { return writes >= 30 }
			first, idle := writeUntil("a", enough)
			writer := instanceIDs[(slices.Index(instanceIDs, first)+1)%len(instanceIDs)]
			began := time.Now()
			load.Go(func() { disturb(ctx, client, instances[first]) })
			_, slow := writeUntil(writer, func(leader string, _ int) bool { return leader != first })
			moved := time.Since(began)
			last, after := writeUntil(writer, enough)
			t.Logf("a write took %v, then %v, and %v after a transfer at %v", idle, slow, after, moved)
			if last == first {
				t.Errorf("%q leads again", last)
			}
		})
	}
}
