package host

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLogPipeStallsBreaksAndResumes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	pipe, err := NewLogPipe(path)
	must(t, err)
	echo := func(text string) error {
		command := exec.Command("sh", "-c", "echo "+text)
		command.Stdout = pipe.Input()
		return command.Run()
	}
	must(t, echo("first"))

	must(t, pipe.Stall())
	probe, err := reopen(pipe.Input(), os.O_WRONLY)
	must(t, err)
	if _, err := syscall.Write(int(probe.Fd()), []byte("x")); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("a write to a stalled pipe: %v", err)
	}
	must(t, errors.Join(probe.Close(), pipe.Resume(), echo("second"), pipe.Break()))

	if err := echo("lost"); err == nil {
		t.Error("a write to a broken pipe succeeds")
	}
	must(t, errors.Join(pipe.Resume(), echo("third"), pipe.Stall(), pipe.Close()))
	if got, err := os.ReadFile(path); string(got) != "first\nsecond\nthird\n" {
		t.Errorf("the log has %q, error %v", got, err)
	}
}

func TestDeniedProcessOpensNoFile(t *testing.T) {
	shell := exec.Command("sh", "-c", `echo ready; while read line; do if command exec 3</dev/null; then echo opened; else echo denied; fi; done`)
	input, err := shell.StdinPipe()
	must(t, err)
	output, err := shell.StdoutPipe()
	must(t, errors.Join(err, shell.Start()))
	lines := bufio.NewScanner(output)
	lines.Scan()
	var got []string
	for _, deny := range []bool{true, false} {
		must(t, DenyDescriptors(shell.Process.Pid, deny))
		fmt.Fprintln(input)
		lines.Scan()
		got = append(got, lines.Text())
	}
	must(t, errors.Join(input.Close(), shell.Wait()))
	if strings.Join(got, " ") != "denied opened" {
		t.Errorf("got %q", got)
	}
}
