//go:build unix

package main

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestServiceOutlivesItsLogAndItsChildrenKeepSIGPIPE(t *testing.T) {
	if os.Getenv("RUN_SERVICE") != "" {
		go main()
		io.Copy(io.Discard, os.Stdin) // until the log has no reader
		slog.Info("nobody reads this line")
		fmt.Println("child:", exec.Command("sh", "-c", "kill -PIPE $$").Run())
		return
	}
	var out strings.Builder
	process := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	process.Env = append(os.Environ(), "RUN_SERVICE=1", "ADMIN_TOKEN="+adminToken, "GSTATE_DEV=true", "GSTATE_HTTP=127.0.0.1:0")
	process.Stdout = &out
	input, err := process.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	log, err := process.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	first, _ := bufio.NewReader(log).ReadString('\n')
	log.Close()
	input.Close()
	if err := process.Wait(); err != nil || !strings.Contains(out.String(), "child: signal: broken pipe") {
		t.Errorf("the service logged %q, printed %q and ended with %v", first, &out, err)
	}
}
