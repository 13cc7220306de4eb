package cluster_test

import (
	"flag"
	"testing"

	"example.com/gstate/jepsen-like/tier"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait for timers, so more of them can run at once than there
	// are CPUs. -parallel overrides this default.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	tier.Main(m)
}

// must returns result, and panics if err is not nil.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
