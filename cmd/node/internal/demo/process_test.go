package demo

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

func TestProcessStopAndKill(t *testing.T) {
	tier.Long(t)
	t.Setenv("NODE_TEST_AS_PROGRAM", "1")
	killed := -1
	if runtime.GOOS == "windows" { // which has no signals
		killed = 1
	}
	tests := []struct {
		name string
		end  func(p *process)
		code int
	}{
		{"stopped in order", (*process).stop, cli.ExitOK},
		{"killed", (*process).kill, killed},
		{"killed and then stopped", func(p *process) { p.kill(); p.stop() }, killed},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			log := filepath.Join(t.TempDir(), "log")
			p, err := startProcess(log, append(oneNodeArguments(t, t.TempDir()), "--until-input-ends")...)
			if err != nil {
				t.Fatal(err)
			}
			if err := p.waitReady(t.Context()); err != nil {
				t.Fatal(err)
			}
			test.end(p)
			if code := p.command.ProcessState.ExitCode(); code != test.code {
				t.Errorf("exit status %d, want %d", code, test.code)
			}
			if text, err := os.ReadFile(log); err != nil || !strings.Contains(string(text), "member a is ready") {
				t.Errorf("log %q, error %v", text, err)
			}
		})
	}
}

// oneNodeArguments returns the arguments that run a one-node cluster.
func oneNodeArguments(t *testing.T, dir string) []string {
	t.Helper()
	addresses, err := proc.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	return []string{"run", "--id", "a", "--data", dir, "--peers", "a=" + addresses[0], "--http", "127.0.0.1:0",
		"--heartbeat", "100ms", "--election", "100ms"}
}
