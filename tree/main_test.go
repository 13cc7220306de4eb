package tree_test

import (
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

func TestMain(m *testing.M) { tier.Main(m) }
