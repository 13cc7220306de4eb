package nodes_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

const lastRelease, lastLevel, programMembers = "a7d2283d", "9", 3

// programs is a cluster of one program in testdata, which begins on the last release.
type programs struct {
	t            *testing.T
	dir, current string
	addresses    []string
	members      [programMembers]struct {
		in   io.Writer
		out  *bufio.Reader
		stop func() error
	}
}

func startPrograms(t *testing.T, name string) *programs {
	p := &programs{t: t, dir: t.TempDir()}
	source := "jepsen-like/internal/run/nodes/testdata/" + name
	old, err := nodes.BuildClient(t.Context(), p.dir, source, lastRelease)
	p.check(err)
	p.current, err = nodes.BuildClient(t.Context(), p.dir, source, "")
	p.check(err)
	for range programMembers {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		p.check(err)
		p.addresses = append(p.addresses, listener.Addr().String())
		p.check(listener.Close())
	}
	for i := range programMembers {
		p.start(i, old)
	}
	return p
}

func (p *programs) check(errs ...error) {
	p.t.Helper()
	err := errors.Join(errs...)
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *programs) start(i int, program string) {
	cmd := exec.CommandContext(p.t.Context(), program, append([]string{fmt.Sprint(i), filepath.Join(p.dir, fmt.Sprint(i))}, p.addresses...)...)
	cmd.Stderr = p.t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	p.check(inErr, outErr, cmd.Start())
	stop := sync.OnceValue(func() error { return errors.Join(in.Close(), cmd.Wait()) })
	p.t.Cleanup(func() { _ = stop() })
	p.members[i].in, p.members[i].out, p.members[i].stop = in, bufio.NewReader(out), stop
}

func (p *programs) upgrade(i int) {
	p.check(p.members[i].stop())
	p.start(i, p.current)
}

// send gives member i a command, and returns a function that waits for its response.
func (p *programs) send(i int, command string, round int) func() string {
	fmt.Fprintln(p.members[i].in, command, round)
	return func() string {
		line, err := p.members[i].out.ReadString('\n')
		if err != nil {
			p.t.Fatalf("%s on member %d: %v", command, i, err)
		}
		return strings.TrimSpace(line)
	}
}

func (p *programs) expectOK(responses ...func() string) {
	p.t.Helper()
	for _, response := range responses {
		line := response()
		if line != "ok" {
			p.t.Fatal(line)
		}
	}
}

// Waiting, delayed, unique, failed, dead and running jobs pass between the workers of two releases.
func TestQueueDrainsThroughARollingUpgrade(t *testing.T) {
	tier.Slow(t)
	p := startPrograms(t, "worker")
	for i := range programMembers {
		p.expectOK(p.send(i, "put", 2*i))
		p.upgrade(i)
		p.expectOK(p.send(i, "put", 2*i+1))
		time.Sleep(3 * time.Second)
	}
	p.expectOK(p.send(0, "drain", 0))
}

// Instances of both releases search for an address and sign it up, while upgraded ones put the tenant above the accounts.
func TestSearchesAndRecordsSurviveARollingUpgrade(t *testing.T) {
	tier.Slow(t)
	p := startPrograms(t, "signups")
	rounds := 0
	compete := func(renamer int) {
		var responses []func() string
		for i := range programMembers {
			if i == renamer {
				responses = append(responses, p.send(i, "rename", 0))
			}
			responses = append(responses, p.send(i, "signup", rounds))
		}
		rounds++
		p.expectOK(responses...)
	}
	compete(-1)
	for i := range programMembers {
		others := []func() string{p.send((i+1)%programMembers, "signup", rounds), p.send((i+2)%programMembers, "signup", rounds)}
		rounds++
		p.upgrade(i)
		p.expectOK(others...)
		compete(i)
	}
	for deadline := time.Now().Add(time.Minute); p.send(0, "level", 0)() == lastLevel; compete(0) {
		if time.Now().After(deadline) {
			t.Fatal("the feature level did not rise")
		}
	}
	compete(0)
	for i := range programMembers {
		p.expectOK(p.send(i, "check", rounds))
	}
}
