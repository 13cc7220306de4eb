// Package proc has the process-level helpers of the commands: shutdown signals,
// the lifetime of child processes, and free ports.
package proc

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"syscall"
)

// ShutdownSignals returns the signals that request a graceful shutdown. It omits SIGHUP if that is
// ignored, because catching it would defeat nohup.
func ShutdownSignals(ignored func(os.Signal) bool) []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// This port range is below the ephemeral ports (from 32768 on Linux and 49152 elsewhere), so an
// outgoing connection cannot take a node's port while the node is down.
const (
	firstPort = 20000
	lastPort  = 29999
)

// FreeAddresses returns n distinct loopback addresses that are currently free. They are not
// reserved: if another program takes one first, the node exits with an error.
func FreeAddresses(n int) (addresses []string, _ error) {
	for tries := 100 * n; len(addresses) < n; tries-- {
		listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(firstPort+rand.IntN(lastPort-firstPort+1)))
		if err == nil {
			defer listener.Close() // kept open so that no address is chosen twice
			addresses = append(addresses, listener.Addr().String())
		} else if tries <= 0 {
			return nil, fmt.Errorf("no free port from %d to %d: %w", firstPort, lastPort, err)
		}
	}
	return addresses, nil
}
