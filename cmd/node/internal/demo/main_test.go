package demo_test

import (
	"os"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
)

// TestMain lets the test binary act as the program, so that the demo can start its nodes.
func TestMain(m *testing.M) {
	if os.Getenv("NODE_TEST_AS_PROGRAM") == "1" {
		app.Main()
	}
	os.Exit(m.Run())
}
