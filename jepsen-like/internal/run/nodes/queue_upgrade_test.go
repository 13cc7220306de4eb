package nodes_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// Waiting, delayed, unique, failed, dead and running jobs pass between the workers of two releases.
func TestQueueDrainsThroughARollingUpgrade(t *testing.T) {
	tier.Slow(t)
	const release = "a7d2283d"
	const source, members = "jepsen-like/internal/run/nodes/testdata/worker", 3
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	old, err := nodes.BuildClient(t.Context(), dir, source, release)
	check(err)
	current, err := nodes.BuildClient(t.Context(), dir, source, "")
	check(err)
	var addresses []string
	for range members {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(err)
		addresses = append(addresses, listener.Addr().String())
		check(listener.Close())
	}
	var stop [members]func() error
	var call [members]func(command string)
	round := 0
	start := func(i int, program string) {
		cmd := exec.CommandContext(t.Context(), program, append([]string{fmt.Sprint(i), filepath.Join(dir, fmt.Sprint(i))}, addresses...)...)
		cmd.Stderr = t.Output()
		in, inErr := cmd.StdinPipe()
		out, outErr := cmd.StdoutPipe()
		check(inErr, outErr, cmd.Start())
		end := sync.OnceValue(func() error { return errors.Join(in.Close(), cmd.Wait()) })
		t.Cleanup(func() { _ = end() })
		stop[i], call[i] = end, func(command string) {
			round++
			fmt.Fprintln(in, command, round)
			if line, err := bufio.NewReader(out).ReadString('\n'); line != "ok\n" {
				t.Fatalf("%s on member %d: %s %v", command, i, line, err)
			}
		}
	}
	for i := range members {
		start(i, old)
	}
	for i := range members {
		call[i]("put")
		check(stop[i]())
		start(i, current)
		call[i]("put")
		time.Sleep(3 * time.Second)
	}
	call[0]("drain")
}
