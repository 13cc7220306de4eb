// Package tier divides gstate's own tests into a fast tier and a slow tier.
//
// The fast tier is the default:
//
//	go test ./...
//
// With -short, it omits the tests that call [Long].
//
// The slow tier runs the same tests with more seeds and larger inputs, and adds
// soak tests, builds with a patched standard library, and power cuts:
//
//	SLOW_TESTS=1 go test -timeout 1h ./...
//
// Only tests and their fixtures import this package.
package tier

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

// Variable is the environment variable that selects the slow tier when it is
// set to anything other than "" or "0".
const Variable = "SLOW_TESTS"

// IsSlow reports whether the slow tier is selected.
//
// Call it from a test, not from a package-level initializer: the go command
// adds a variable to the key of its test cache only if a test reads it.
func IsSlow() bool {
	value := os.Getenv(Variable)
	return value != "" && value != "0"
}

// Slow skips the test unless the slow tier is selected.
func Slow(t testing.TB) {
	t.Helper()
	if !IsSlow() {
		t.Skipf("slow tier: set %s=1 to run this test", Variable)
	}
}

// Long skips the test under -short. A test of the fast tier calls it first if it takes over 0.3 s.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes too long for -short")
	}
}

// Pick returns fast in the fast tier and slow in the slow tier. Tests use it
// for seed counts, input sizes and durations.
func Pick[T any](fast, slow T) T {
	if IsSlow() {
		return slow
	}
	return fast
}

// Main runs a package's tests, and collects garbage less often in the fast tier. Those tests
// allocate much but keep little, so the default setting costs them about a quarter of their CPU
// time. Benchmarks, the slow tier and an explicit GOGC keep the usual setting.
func Main(m *testing.M) {
	flag.Parse()
	if !IsSlow() && os.Getenv("GOGC") == "" && flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	m.Run()
}
