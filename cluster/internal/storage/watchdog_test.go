//go:build unix

package storage

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

func TestPausedProcessDoesNotReportAHungDisk(t *testing.T) {
	tier.Long(t)
	const inChild = "GSTATE_TEST_PAUSED"
	if os.Getenv(inChild) == "" { // the pause must not reach other tests
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1")
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, output)
		}
		return
	}
	failures := make(chan error, 1)
	sticky := stickyError{failed: func(err error) { failures <- err }}
	pause := exec.Command("sh", "-c", "read _; kill -STOP $PPID; sleep 2; kill -CONT $PPID")
	begin, err := pause.StdinPipe()
	if err = errors.Join(err, pause.Start()); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	defer sticky.watchdog(time.Second).Stop()
	if err := errors.Join(begin.Close(), pause.Wait()); err != nil {
		t.Fatal(err)
	}
	// The bound is a lower one, so a busy machine cannot fail the test.
	if err := <-failures; !errors.Is(err, errDiskHangs) || time.Since(began) < 2500*time.Millisecond {
		t.Errorf("a watchdog of 1 s reported %q after %v, of which 2 s were a pause", err, time.Since(began))
	}
}
