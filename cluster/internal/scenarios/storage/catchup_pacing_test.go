package storage

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/transport"
)

// uplink passes all connections that a node dials through one queue, which holds the data of 1 s.
// A latency function cannot do that, because a connection of memnet has too little data in flight.
type uplink struct {
	transport.Network

	mu sync.Mutex
	// rate is in bytes per second, or 0 for no limit. free is when the queue will be empty.
	rate int
	free time.Time
}

func (u *uplink) limit(rate int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.rate = rate
}

// enqueue returns the time at which size more bytes will have left.
func (u *uplink) enqueue(size int) time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.rate > 0 {
		u.free = time.Now().Add(max(time.Until(u.free), 0) + time.Duration(size)*time.Second/time.Duration(u.rate))
	}
	return u.free
}

func (u *uplink) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := u.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	open, stop := context.WithCancel(context.Background())
	queued := &queuedConn{Conn: conn, uplink: u, packets: make(chan packet, 1024), open: open, stop: stop}
	go queued.deliver()
	return queued, nil
}

type packet struct {
	data   []byte
	leaves time.Time
}

// queuedConn is a connection through an uplink.
type queuedConn struct {
	net.Conn
	uplink  *uplink
	packets chan packet
	open    context.Context
	stop    context.CancelFunc
}

func (c *queuedConn) sleepUntil(at time.Time) bool {
	if wait := time.Until(at); wait > 0 {
		select {
		case <-time.After(wait):
		case <-c.open.Done():
		}
	}
	return c.open.Err() == nil
}

func (c *queuedConn) Write(p []byte) (int, error) {
	for data := range slices.Chunk(p, 32<<10) {
		leaves := c.uplink.enqueue(len(data))
		select {
		case c.packets <- packet{bytes.Clone(data), leaves}:
		case <-c.open.Done():
		}
		if !c.sleepUntil(leaves.Add(-time.Second)) {
			return 0, net.ErrClosed
		}
	}
	return len(p), nil
}

// deliver runs until Close.
func (c *queuedConn) deliver() {
	for {
		select {
		case p := <-c.packets:
			if c.sleepUntil(p.leaves) {
				_, _ = c.Conn.Write(p.data) // Read reports a failed connection
			}
		case <-c.open.Done():
			return
		}
	}
}

func (c *queuedConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// withUplinks gives each node an uplink and no history, and then calls configure. limit sets the rate of all uplinks.
func withUplinks(configure func(*cluster.Config)) (tune func(*cluster.Config), limit func(rate int)) {
	var uplinks sync.Map
	tune = func(cfg *cluster.Config) {
		link := &uplink{Network: cfg.Network}
		uplinks.Store(cfg.ID, link)
		cfg.NoHistory, cfg.Network = true, link
		configure(cfg)
	}
	return tune, func(rate int) {
		for _, link := range uplinks.Range {
			link.(*uplink).limit(rate)
		}
	}
}

func TestCatchUpOnASharedUplinkCausesNoElections(t *testing.T) {
	const rate, itemBytes = 10_000_000 / 8, 8 << 10
	missed := tier.Pick(2_500_000, 29_000_000)
	// The round trips are those between the others, and those to the member that catches up, after and before its outage.
	for name, roundTrip := range map[string]struct{ others, member, before time.Duration }{
		"near":                {10 * time.Millisecond, 10 * time.Millisecond, 0},
		"distant member":      {10 * time.Millisecond, 150 * time.Millisecond, 0},
		"remote member":       {10 * time.Millisecond, 400 * time.Millisecond, 0},
		"distant sites":       {80 * time.Millisecond, 80 * time.Millisecond, 0},
		"distant quorum":      {150 * time.Millisecond, 10 * time.Millisecond, 0},
		"known distance":      {10 * time.Millisecond, 150 * time.Millisecond, 150 * time.Millisecond},
		"member moves nearer": {10 * time.Millisecond, 10 * time.Millisecond, 300 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			tune, limit := withUplinks(func(*cluster.Config) {})
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				id, leader := v.Follower(), v.Leader()
				v.Settle()
				stopAtDistance(v, leader, id, roundTrip.before)
				putItems(t, v.Nodes[leader], missed/itemBytes, itemBytes)
				v.DelayAll(roundTrip.others / 2)
				v.Net.Delay(leader, id, roundTrip.member/2)
				v.Net.Delay(id, leader, roundTrip.member/2)
				limit(rate)
				term := v.Nodes[leader].Status().Term
				// The link is idle for a round trip after each request, which takes at least 100 ms.
				transfer := time.Duration(missed) * time.Second / rate
				idle := (transfer/(100*time.Millisecond) + 8) * roundTrip.member
				mustCatchUp(t, v.Start(id), v.Nodes[leader], transfer+idle+2*time.Second)
				if elections := v.Nodes[leader].Status().Term - term; elections != 0 {
					t.Errorf("%d elections", elections)
				}
			})
		})
	}
}

func TestDistanceIsNotMistakenForASlowLink(t *testing.T) {
	for name, roundTrip := range map[string]struct{ others, member time.Duration }{
		"150 ms":        {0, 150 * time.Millisecond},
		"300 ms":        {0, 300 * time.Millisecond},
		"600 ms":        {0, 600 * time.Millisecond},
		"all at 150 ms": {150 * time.Millisecond, 150 * time.Millisecond},
		"all at 250 ms": {250 * time.Millisecond, 250 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, scenarios.NoHistory, func(t *testing.T, v *testcluster.Virtual) {
				id, leader := v.Follower(), v.Leader()
				v.Settle()
				v.Stop(id)
				time.Sleep(3 * time.Second) // the leader drops its streams to the member
				putItems(t, v.Nodes[leader], tier.Pick(250, 1000), 4<<10)
				v.DelayAll(roundTrip.others / 2)
				v.Net.Delay(leader, id, roundTrip.member/2)
				v.Net.Delay(id, leader, roundTrip.member/2)
				mustCatchUp(t, v.Start(id), v.Nodes[leader], time.Second+tier.Pick[time.Duration](14, 30)*roundTrip.member)
			})
		})
	}
}

func TestSlowDiskBetweenDistantSitesGetsFilledRequests(t *testing.T) {
	tune := func(cfg *cluster.Config) { cfg.NoHistory, cfg.MemoryBudget = true, 1<<30 }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		id, leader := v.Follower(), v.Leader()
		v.Settle()
		v.Stop(id)
		time.Sleep(3 * time.Second) // the leader drops its streams to the member
		putItems(t, v.Nodes[leader], 2000, 200)
		v.DelayAll(75 * time.Millisecond)
		time.Sleep(10 * time.Second) // heartbeats measure the distance
		v.Disk(id).SetFlush(150 * time.Millisecond)
		mustCatchUp(t, v.Start(id), v.Nodes[leader], 10*time.Second)
	})
}

// stopAtDistance stops a member after the leader's heartbeats have measured the given round trip to it.
func stopAtDistance(v *testcluster.Virtual, leader, id string, roundTrip time.Duration) {
	v.Net.Delay(leader, id, roundTrip/2)
	v.Net.Delay(id, leader, roundTrip/2)
	time.Sleep(20 * (roundTrip + 200*time.Millisecond))
	v.Stop(id)
	time.Sleep(3 * time.Second) // the leader drops its streams to the member
}

func TestKnownDistanceIsNotMeasuredAgain(t *testing.T) {
	for _, roundTrip := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			tune := func(cfg *cluster.Config) { cfg.NoHistory, cfg.MemoryBudget = true, 4<<30 }
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				id, leader := v.Follower(), v.Leader()
				v.Settle()
				stopAtDistance(v, leader, id, roundTrip)
				before := v.Nodes[leader].Tree().Revision()
				putItems(t, v.Nodes[leader], 1000, 128)
				node := v.Start(id)
				await := func(revision uint64) time.Time {
					for began := time.Now(); node.Tree().Revision() < revision; time.Sleep(time.Millisecond) {
						if time.Since(began) > 5*time.Second {
							t.Fatalf("at revision %d of %d", node.Tree().Revision(), revision)
						}
					}
					return time.Now()
				}
				first := await(before + 1)
				if trips := await(before+1000).Sub(first).Round(roundTrip) / roundTrip; trips > 2 {
					t.Errorf("%d round trips after the first request, want 2", trips)
				}
			})
		})
	}
}

func TestCatchUpOnAVerySlowUplinkCausesNoElections(t *testing.T) {
	// The budget determines the number of entries in the smallest request. Here, 16 take longer than the default lease.
	for name, configure := range map[string]func(*cluster.Config){
		"8 entries": func(cfg *cluster.Config) { cfg.MemoryBudget = 1 << 30 },
		"16 entries and a longer timeout": func(cfg *cluster.Config) {
			cfg.MemoryBudget, cfg.HeartbeatTimeout, cfg.ElectionTimeout = 4<<30, 4*time.Second, 4*time.Second
		},
	} {
		t.Run(name, func(t *testing.T) {
			tune, limit := withUplinks(configure)
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				id, leader := v.Follower(), v.Leader()
				v.Settle()
				stopAtDistance(v, leader, id, 0)
				putItems(t, v.Nodes[leader], 400, 2000)
				v.DelayAll(5 * time.Millisecond)
				limit(500_000 / 8)
				term := v.Nodes[leader].Status().Term
				mustCatchUp(t, v.Start(id), v.Nodes[leader], 20*time.Second)
				if elections := v.Nodes[leader].Status().Term - term; elections != 0 {
					t.Errorf("%d elections", elections)
				}
			})
		})
	}
}
