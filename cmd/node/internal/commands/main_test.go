package commands_test

import (
	"os"
	"testing"

	"example.com/gstate/cmd/node/internal/clitest"
)

func TestMain(m *testing.M) {
	clitest.ClearEnvironment()
	os.Exit(m.Run())
}
