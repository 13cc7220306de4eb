package sim

import (
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

var (
	attached = flag.String("attached", "", "exit and remove this directory when standard input is closed, which means that the parent has exited")
	memory   = flag.Int64("memory", 0, "memory limit of this process in bytes, where supported")
)

// exitOrphaned is the exit status of a process whose parent has exited.
const exitOrphaned = 3

func TestMain(m *testing.M) {
	flag.Parse()
	if *attached != "" {
		input, err := waitingInput()
		if err != nil {
			panic(err)
		}
		go endWithParent(input, *attached)
	}
	if err := limitMemory(*memory); err != nil {
		panic(err)
	}
	if *resultTo != "" { // package simulate has started this process, and controls its garbage collector
		os.Exit(m.Run())
	}
	tier.Main(m)
}

// endWithParent waits for the end of input, removes dir on behalf of the parent, and exits.
func endWithParent(input io.Reader, dir string) {
	_, _ = io.Copy(io.Discard, input)
	_ = os.RemoveAll(dir)
	os.Exit(exitOrphaned)
}

func TestOrphanedProcessCleansUp(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "common")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	// The run is too long to end by itself.
	command := exec.Command(os.Args[0], "-test.run", "^TestSimulate$", "-test.timeout", "0", "-attached", dir,
		"-seeds", "1", "-virtual", "100h", "-kind", "service")
	pipe, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	pipe.Close()
	_ = command.Wait() // the exit status is checked below
	if status := command.ProcessState.ExitCode(); status != exitOrphaned {
		t.Errorf("the process ended with %v", command.ProcessState)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("its directory: %v, want it gone", err)
	}
}
