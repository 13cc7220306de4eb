package records

import (
	"testing"

	"example.com/gstate/cluster/internal/scenarios"
)

func TestMain(m *testing.M) { scenarios.Main(m) }
