package scenarios

import (
	"flag"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// Main runs the tests of a package of scenarios.
func Main(m *testing.M) {
	// The parallel tests mostly wait for timers, so more of them can run at once than there
	// are CPUs. -parallel overrides this default.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	tier.Main(m)
}
