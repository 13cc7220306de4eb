//go:build unix

package server_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

// brokenOutputs break the pipe that is a process's stdout and stderr.
var brokenOutputs = map[string]func(reader, writer *os.File) error{
	"closed": func(reader, _ *os.File) error { return reader.Close() },
	"stalled": func(_, writer *os.File) error {
		raw, err := writer.SyscallConn()
		if err != nil {
			return err
		}
		return raw.Control(func(fd uintptr) { // it does not block until a child inherits it
			for size := 4096; size > 0; {
				if _, err := syscall.Write(int(fd), make([]byte, size)); err != nil {
					size /= 2
				}
			}
		})
	},
}

func startWithOutput(t *testing.T, broken func(reader, writer *os.File) error, args ...string) *exec.Cmd {
	t.Helper()
	clitest.RealTime(t)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reader.Close() })
	defer writer.Close()
	program, err := os.Executable()
	if err = errors.Join(err, broken(reader, writer)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	command := exec.CommandContext(ctx, program, args...)
	t.Cleanup(func() { cancel(); _ = command.Wait() })
	command.Env, command.Stdout, command.Stderr = append(os.Environ(), clitest.AsProgram+"=1"), writer, writer
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	return command
}

func TestNodeServesAndStopsWithoutAReaderOfItsOutput(t *testing.T) {
	for name, broken := range brokenOutputs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addresses, err := proc.FreeAddresses(2)
			if err != nil {
				t.Fatal(err)
			}
			url := "http://" + addresses[0]
			node := startWithOutput(t, broken, "run", "--id", "a", "--data", t.TempDir(), "--peers", "a="+addresses[1], "--http", addresses[0],
				"--heartbeat", "100ms", "--election", "100ms")
			for deadline := time.Now().Add(clitest.Timeout); clitest.Run(t.Context(), "", "set", "a", "1", "--addr", url).Code != cli.ExitOK; {
				if time.Now().After(deadline) {
					t.Fatal("the node accepts no write")
				}
				time.Sleep(10 * time.Millisecond)
			}
			if name == "closed" {
				watch := startWithOutput(t, broken, "watch", "a", "--addr", url)
				if err := watch.Wait(); watch.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGPIPE {
					t.Errorf("watch ended with %v, want SIGPIPE", err)
				}
			}
			if err := errors.Join(node.Process.Signal(syscall.SIGTERM), node.Wait()); err != nil {
				t.Errorf("after SIGTERM: %v", err)
			}
		})
	}
}

func TestFailedStartExitsWithoutAReaderOfItsOutput(t *testing.T) {
	for name, broken := range brokenOutputs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := startWithOutput(t, broken, "run", "--dev", "--log-level", "loud")
			if err := node.Wait(); node.ProcessState.ExitCode() != cli.ExitUsage {
				t.Errorf("it ended with %v", err)
			}
		})
	}
}
