package world

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"time"
)

const (
	BalancerHost    = "balancer"
	BalancerAddress = BalancerHost + ":7000"
	// connectTimeout is how long the balancer tries one member before it takes the next.
	connectTimeout = 500 * time.Millisecond
)

// Balance runs a TCP load balancer in front of the members until ctx is done. The balancer has no
// health checks: it passes each connection to the next member that accepts it. Successive
// connections of one mirror therefore reach different members.
func (f *Fleet) Balance(ctx context.Context) error {
	listener, err := f.Net.Host(BalancerHost).Listen(ctx, BalancerAddress)
	if err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(f.Run.Seed, 7))
	for _, id := range f.NodeIDs() {
		f.Net.Delay(BalancerHost, id, drawLatency(random))
		f.Net.Delay(id, BalancerHost, drawLatency(random))
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	f.serving.Go(func() {
		for turn := random.IntN(len(f.Peers)); ; turn++ {
			front, err := listener.Accept()
			if err != nil {
				return
			}
			f.serving.Go(func() { f.relay(ctx, front, turn) })
		}
	})
	return nil
}

// relay connects a client to a member, and copies data until either side closes or ctx is done.
func (f *Fleet) relay(ctx context.Context, front net.Conn, turn int) {
	defer front.Close()
	for i := range f.Peers {
		connecting, cancel := context.WithTimeout(ctx, connectTimeout)
		back, err := f.Net.Host(BalancerHost).Dial(connecting, f.Peers[(turn+i)%len(f.Peers)].Address)
		cancel()
		if err != nil {
			continue
		}
		defer back.Close()
		ctx, end := context.WithCancel(ctx)
		defer end()
		for _, pair := range [][2]net.Conn{{front, back}, {back, front}} {
			f.serving.Go(func() {
				defer end()
				_, _ = io.Copy(pair[0], pair[1]) // any error ends the connection
			})
		}
		<-ctx.Done()
		return
	}
}
