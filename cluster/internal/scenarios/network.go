package scenarios

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/transport"
)

// RefusingNetwork is a network that refuses connections to one address.
type RefusingNetwork struct {
	transport.Network
	Address *atomic.Value
}

// Dial implements transport.Network.
func (r RefusingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if r.Address.Load() == address {
		return nil, syscall.ECONNREFUSED
	}
	return r.Network.Dial(ctx, address)
}

// LimitBandwidth limits each connection in one direction to the given bytes per second.
func LimitBandwidth(c *clustertest.Cluster, from, to string, rate int) {
	var free time.Time
	c.Network().Latency(from, to, func(size int) time.Duration {
		if size < 1<<10 {
			return 0 // it still waits for earlier data on its connection
		}
		free = time.Now().Add(max(time.Until(free), 0) + time.Duration(size)*time.Second/time.Duration(rate))
		return time.Until(free)
	})
}
