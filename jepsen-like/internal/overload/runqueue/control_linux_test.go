package runqueue

import (
	"context"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// await waits for a condition that depends on real threads, which have no virtual time.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for", what)
		}
	}
}

func TestProcessFollowsItsControl(t *testing.T) {
	tier.Long(t)
	defer runtime.SetDefaultGOMAXPROCS()
	control := ControlOf(t.TempDir(), "a")
	ctx, stop := context.WithCancel(t.Context())
	var following sync.WaitGroup
	defer following.Wait()
	defer stop()
	following.Go(func() { control.Follow(ctx) })
	const n = 20
	idle := runtime.NumGoroutine() + n/2
	for _, load := range []Load{
		{Goroutines: n, Turn: time.Millisecond},
		{Goroutines: n, Turn: time.Millisecond, NoYield: true},
		{Goroutines: n, Turn: time.Microsecond, Spin: true, Allocate: 64},
	} {
		if err := control.Start(load); err != nil {
			t.Fatal(err)
		}
		await(t, "the report of the queue", func() bool { return control.Wait() > 0 })
		if running := runtime.NumGoroutine(); running <= idle {
			t.Errorf("%+v: only %d goroutines run", load, running)
		}
		if err := control.Stop(); err != nil {
			t.Fatal(err)
		}
		await(t, "the end of the load", func() bool { return runtime.NumGoroutine() < idle })
	}
}

func TestIncompleteControlChangesNothing(t *testing.T) {
	control := ControlOf(t.TempDir(), "a")
	if load, ok := control.read(); !ok || load != (Load{}) {
		t.Errorf("without a file: %+v, %v; want no load", load, ok)
	}
	if err := os.WriteFile(string(control), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if load, ok := control.read(); ok {
		t.Errorf("an empty file gave %+v", load)
	}
}
