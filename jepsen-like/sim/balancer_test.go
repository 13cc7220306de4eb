package sim

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"time"
)

const (
	balancerHost    = "balancer"
	balancerAddress = balancerHost + ":7000"
	// connectTimeout is how long the balancer tries one member before it takes the next.
	connectTimeout = 500 * time.Millisecond
)

// balance runs a TCP load balancer in front of the members until ctx is done. The balancer has no
// health checks: it passes each connection to the next member that accepts it. Successive
// connections of one mirror therefore reach different members.
func (f *fleet) balance(ctx context.Context) error {
	listener, err := f.net.Host(balancerHost).Listen(ctx, balancerAddress)
	if err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(f.run.Seed, 7))
	for _, id := range f.nodeIDs() {
		f.net.Delay(balancerHost, id, drawLatency(random))
		f.net.Delay(id, balancerHost, drawLatency(random))
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	f.serving.Go(func() {
		for turn := random.IntN(len(f.peers)); ; turn++ {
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
func (f *fleet) relay(ctx context.Context, front net.Conn, turn int) {
	defer front.Close()
	for i := range f.peers {
		connecting, cancel := context.WithTimeout(ctx, connectTimeout)
		back, err := f.net.Host(balancerHost).Dial(connecting, f.peers[(turn+i)%len(f.peers)].Address)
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
