package proc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// This port range is below the ephemeral ports (from 32768 on Linux and 49152 elsewhere), so an
// outgoing connection cannot take a node's port while the node is down.
const (
	firstPort = 20000
	lastPort  = 29999
)

// portTries is the number of random ports to try for each address.
const portTries = 100

// errNoPort is returned when no free port was found.
var errNoPort = errors.New("no free port")

// FreeAddresses returns n distinct loopback addresses that are currently free. They are not
// reserved: if another program takes one first, the node exits with an error.
func FreeAddresses(n int) ([]string, error) {
	addresses := make([]string, 0, n)
	var held []net.Listener // kept open so that no address is chosen twice
	defer func() {
		for _, listener := range held {
			_ = listener.Close()
		}
	}()
	for range n {
		listener, err := listenSomewhere()
		if err != nil {
			return nil, err
		}
		held = append(held, listener)
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, nil
}

// listenSomewhere listens on a random free port.
func listenSomewhere() (net.Listener, error) {
	var err error
	for range portTries {
		port := firstPort + rand.IntN(lastPort-firstPort+1)
		listener, failed := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if failed == nil {
			return listener, nil
		}
		err = failed
	}
	return nil, fmt.Errorf("%w from %d to %d: %w", errNoPort, firstPort, lastPort, err)
}
