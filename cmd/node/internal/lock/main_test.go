package lock_test

import (
	"testing"

	"example.com/gstate/cmd/node/internal/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }
