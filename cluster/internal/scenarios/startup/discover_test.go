package startup

import (
	"errors"
	"slices"
	"testing"

	"example.com/gstate/cluster"
)

func TestDNSReturnsAddressesWithThePort(t *testing.T) {
	found, err := cluster.DNS("localhost:7000")(t.Context())
	if err != nil || !slices.Contains(found, "127.0.0.1:7000") {
		t.Errorf("found %q, %v", found, err)
	}
	if _, err := cluster.DNS("127.0.0.1")(t.Context()); !errors.Is(err, cluster.ErrInvalid) {
		t.Errorf("without a port: %v", err)
	}
}
