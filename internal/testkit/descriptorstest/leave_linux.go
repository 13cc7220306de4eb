package descriptorstest

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"syscall"
	"testing"
)

// Leave lowers the limit on open files to 1,024, and takes all descriptors but the highest free ones. It undoes
// that when release is called or the test ends. The test must not be parallel.
func Leave(t *testing.T, free int) (release func()) {
	t.Helper()
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1024, Max: usual.Max}); err != nil {
		t.Skip(err)
	}
	resume := closeLeakedFiles()
	var taken []*os.File
	for file, err := os.Open(os.DevNull); err == nil; file, err = os.Open(os.DevNull) {
		taken = append(taken, file)
	}
	kept := len(taken) - free
	for _, file := range taken[kept:] {
		file.Close()
	}
	release = sync.OnceFunc(func() {
		resume()
		for _, file := range taken[:kept] {
			file.Close()
		}
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(release)
	return release
}

// closeLeakedFiles runs the finalizers of files that nobody has closed, and stops the garbage collector until resume is
// called. Such a finalizer would otherwise free a descriptor during the test. Raft's snapshot store leaks a file when it fails.
func closeLeakedFiles() (resume func()) {
	percent := debug.SetGCPercent(-1)
	runtime.GC()
	counts := []metrics.Sample{
		{Name: "/gc/finalizers/queued:finalizers"}, {Name: "/gc/finalizers/executed:finalizers"},
		{Name: "/gc/cleanups/queued:cleanups"}, {Name: "/gc/cleanups/executed:cleanups"},
	}
	for {
		metrics.Read(counts)
		if counts[0].Value.Uint64() <= counts[1].Value.Uint64() && counts[2].Value.Uint64() <= counts[3].Value.Uint64() {
			return func() { debug.SetGCPercent(percent) }
		}
		runtime.Gosched()
	}
}
