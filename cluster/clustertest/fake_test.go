package clustertest_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

// fakeTB records a test's failures and log output.
type fakeTB struct {
	testing.TB
	mu       sync.Mutex
	failures []string
	logged   []string
	cleanups []func()
}

// outcome runs a test on three nodes and returns its recorded result.
func outcome(t *testing.T, test func(t testing.TB, c *clustertest.Cluster), tune ...func(*cluster.Config)) *fakeTB {
	fake := &fakeTB{}
	synctest.Test(t, func(t *testing.T) {
		fake.TB = t
		fake.run(func() { test(fake, clustertest.New(fake, 3, tune...)) })
	})
	return fake
}

// run runs a test until it returns or calls Fatal, and then runs its cleanups.
func (f *fakeTB) run(test func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		test()
	}()
	<-ended
	for _, cleanup := range slices.Backward(f.cleanups) {
		cleanup()
	}
}

func (f *fakeTB) fail(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failures = append(f.failures, text)
}

func (f *fakeTB) Errorf(format string, args ...any) { f.fail(fmt.Sprintf(format, args...)) }

func (f *fakeTB) Fatalf(format string, args ...any) {
	f.Errorf(format, args...)
	runtime.Goexit()
}

func (f *fakeTB) Fatal(args ...any) { f.Fatalf("%s", fmt.Sprint(args...)) }

func (f *fakeTB) Failed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.failures) > 0
}

func (f *fakeTB) Cleanup(cleanup func()) { f.cleanups = append(f.cleanups, cleanup) }

func (f *fakeTB) Log(args ...any) { f.logged = append(f.logged, fmt.Sprint(args...)) }

// wantFailure checks that the test failed exactly once, with a message that contains all texts.
func (f *fakeTB) wantFailure(t *testing.T, texts ...string) {
	t.Helper()
	if len(f.failures) != 1 {
		t.Fatalf("it failed %d times: %q", len(f.failures), f.failures)
	}
	for _, text := range texts {
		if !strings.Contains(f.failures[0], text) {
			t.Errorf("it failed with %q, which does not say %q", f.failures[0], text)
		}
	}
}
