package world

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/overlay/skew"
	"example.com/gstate/transport/memnet"
)

// errPacketFault is the reason why simulated links lack some faults.
var errPacketFault = errors.New("the simulated network carries streams, so it cannot duplicate, reorder, corrupt or randomly reset packets")

const (
	// resendTime is TCP's minimum retransmission timeout. It doubles with each further loss.
	resendTime = 200 * time.Millisecond
	// mostResends limits retransmissions, so that every message eventually arrives.
	mostResends = 6
)

// Links are the network between the members, which their mirrors share.
type Links struct {
	*nemesis.ZonedLinks
	net *memnet.Network
	ids []string
}

// wires are the links between all simulated nodes. It is a nemesis.Links.
type wires struct {
	net *memnet.Network
	ids []string
	// correct holds each link's latency without faults.
	correct map[[2]string]time.Duration
	// random is used with the lock of the network held.
	random  *rand.Rand
	touched atomic.Uint64
}

// NewLinks returns a fleet's network with healthy links.
func NewLinks(f *Fleet) (*Links, error) {
	w, err := newWires(f.Net, f.NodeIDs(), f.Run.Seed)
	if err != nil {
		return nil, err
	}
	return w.between(f.IDs(), f.MirrorIDs), nil
}

// LinkHosts returns healthy links between any hosts.
func (w *World) LinkHosts(hosts []string) (nemesis.Links, error) {
	return newWires(w.Net, hosts, w.Run.Seed)
}

func newWires(net *memnet.Network, hosts []string, seed uint64) (*wires, error) {
	w := &wires{
		net: net, ids: hosts, correct: map[[2]string]time.Duration{},
		random: rand.New(rand.NewPCG(seed, 6)),
	}
	for _, from := range w.ids {
		for _, to := range w.ids {
			if from == to {
				continue
			}
			w.correct[[2]string{from, to}] = drawLatency(w.random)
			if err := w.SetLink(from, to, nemesis.Link{}); err != nil {
				return nil, err
			}
		}
	}
	return w, nil
}

// PlaceholderLinks returns links between five members without a network. They serve only to list the faults.
func PlaceholderLinks() *Links { return new(wires).between([]string{"a", "b", "c", "d", "e"}, nil) }

// between returns the links that faults use.
func (l *wires) between(members, mirrors []string) *Links {
	return &Links{nemesis.NewZonedLinks(l, members, mirrors), l.net, members}
}

// IDs returns the IDs of all nodes.
func (l *wires) IDs() []string { return l.ids }

// Supports returns an error for faults of single packets.
func (l *wires) Supports(link nemesis.Link) error {
	if link.Duplicate > 0 || link.Reorder > 0 || link.Corrupt > 0 || link.Reset > 0 {
		return errPacketFault
	}
	return nil
}

// SetLink sets the behavior of a link. Lost data is retransmitted and arrives late, and data on a
// cut link arrives when the cut ends.
func (l *wires) SetLink(from, to string, link nemesis.Link) error {
	if err := l.Supports(link); err != nil {
		return err
	}
	l.net.Latency(from, to, l.latency(l.correct[[2]string{from, to}], link))
	if link.Cut {
		l.net.Cut(from, to)
	} else {
		l.net.Heal(from, to)
	}
	return nil
}

// Touched returns how many messages faults have delayed.
func (l *wires) Touched() uint64 { return l.touched.Load() }

// latency returns the function that computes a message's transit time on a link.
func (l *wires) latency(correct time.Duration, link nemesis.Link) func(size int) time.Duration {
	if link == (nemesis.Link{}) {
		return func(int) time.Duration { return correct }
	}
	var free time.Time // when the link has sent its queue
	return func(size int) time.Duration {
		l.touched.Add(1)
		late := correct + link.Delay + time.Duration(float64(link.Jitter)*l.random.Float64())
		for try := 0; try < mostResends && link.Loss > 0 && l.random.Float64() < link.Loss; try++ {
			late += resendTime << try
		}
		if link.BytesPerSecond > 0 {
			now := skew.SystemNow()
			if free.Before(now) {
				free = now
			}
			free = free.Add(time.Duration(size) * time.Second / time.Duration(link.BytesPerSecond))
			late += free.Sub(now)
		}
		return late
	}
}
