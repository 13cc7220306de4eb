package network

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
)

// The nodes' ports are below the ephemeral range. Otherwise a client connection could take the port
// of a stopped node, which then could not restart.
const (
	firstPort = 15000
	lastPort  = 30000
)

var errNoPorts = errors.New("no free ports")

// freeAddresses returns unused loopback addresses. It starts at a random port, so that two
// harnesses seldom collide. The ports are not reserved, so a collision makes a node fail to start.
func freeAddresses(count int) ([]string, error) {
	var addresses []string
	ports := lastPort - firstPort
	start := rand.IntN(ports)
	for i := 0; i < ports && len(addresses) < count; i++ {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+(start+i)%ports)
		listener, err := net.Listen("tcp", address)
		if err != nil {
			continue
		}
		if err := listener.Close(); err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	if len(addresses) < count {
		return nil, fmt.Errorf("%w: %d of %d between %d and %d", errNoPorts, len(addresses), count, firstPort, lastPort)
	}
	return addresses, nil
}
