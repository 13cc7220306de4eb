package catchup

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// gridValue returns a leaf of about size bytes.
func gridValue(size int, document bool) any {
	if !document {
		value := make([]byte, size)
		for i := range value {
			value[i] = byte(rand.Uint32())
		}
		return value
	}
	text := []byte("[")
	for len(text) < size {
		order, _ := json.Marshal(map[string]any{"id": fmt.Sprintf("%016x", rand.Uint64()), "cents": rand.N(100_000),
			"state": []string{"open", "paid", "shipped"}[rand.N(3)], "placed": time.Unix(1.8e9+rand.Int64N(1e6), 0).UTC()})
		text = append(append(text, order...), ',')
	}
	return string(text[:size])
}

type gridResult struct {
	// took is the time to catch up, and slowest that of a live write.
	took, slowest time.Duration
	// terms counts the new terms, and failed the live writes that have failed.
	terms, failed int
	// lag is the number of writes that the member lacks at the end of a lasting cell.
	lag int
}

const gridPatience = 150 * time.Second

// gridRun lets a member miss the cell's writes, and measures its return.
func gridRun(t *testing.T, cell gridCell) (result gridResult) {
	world, members := &gridWorld{cell: cell, free: map[string]time.Time{}}, 3
	if cell.has("two") {
		members = 5
	}
	clustertest.Run(t, members, func(t *testing.T, c *clustertest.Cluster) {
		leader, followers := c.Node(c.Leader()), c.Followers()
		lagging := followers[:members/2]
		for _, id := range lagging {
			c.Kill(id)
		}
		time.Sleep(3 * time.Second)
		for i := range cell.count {
			if !cell.has("snapshot") {
				i %= 4
			}
			if _, err := leader.Set(t.Context(), tree.Path{"items", strconv.Itoa(i)}, gridValue(cell.size, cell.has("json"))); err != nil {
				t.Fatal("set-up failed: ", err)
			}
		}
		world.change(func() { world.lagging, world.distant = lagging, true })
		time.Sleep(8*time.Second + rand.N(time.Second))
		for _, id := range lagging {
			world.away.Store(id, make(chan struct{}))
		}
		time.Sleep(time.Second)
		world.change(func() { world.limited = true })
		term, goal, began := leader.Status().Term, leader.Tree().Revision(), time.Now()

		stop := writeLive(t, leader, cell.live)
		for i, id := range lagging {
			time.Sleep(time.Duration(i) * 2 * time.Second)
			c.Restart(id)
			c.SlowDisk(id, gridMs(cell.flush))
			returned, _ := world.away.Load(id)
			close(returned.(chan struct{}))
		}
		switch {
		case cell.has("needed"):
			time.Sleep(time.Second)
			c.Kill(followers[1])
		case cell.has("handover"):
			time.Sleep(2 * time.Second)
			scenarios.Inside(leader).BeginTransfer(followers[1])
		case cell.has("reroute"):
			time.AfterFunc(time.Second, func() { world.change(func() { world.cell.far += 200 }) })
		case cell.has("drop"):
			time.AfterFunc(2*time.Second, func() { world.change(func() { world.cell.mbit /= 2 }) })
		}
		// A member has caught up when it has the backlog, and lacks at most the live writes of the last 2 s.
		behind := func(id string) bool {
			revision := c.Node(id).Tree().Revision()
			return revision < goal || revision+20 < leader.Tree().Revision()
		}
		for slices.ContainsFunc(lagging, behind) && time.Since(began) < gridPatience {
			time.Sleep(5 * time.Millisecond)
		}
		result.took = time.Since(began)
		if cell.has("lasting") {
			time.Sleep(15 * time.Second)
			applied := c.Node(lagging[0]).Tree().Revision()
			result.lag = int(leader.Tree().Revision() - applied)
		}
		result.slowest, result.failed = stop()
		time.Sleep(4 * time.Second) // an election may be under way
		result.terms = int(leader.Status().Term - term)
		world.change(func() { world.limited = false })
	}, cell.configure(world))
	return result
}

func (c gridCell) configure(world *gridWorld) func(*cluster.Config) {
	authority := sync.OnceValues(certs.NewAuthority) // in virtual time
	return func(cfg *cluster.Config) {
		cfg.Network, cfg.NoHistory, cfg.MemoryBudget = gridNetwork{cfg.Network, world, cfg.ID}, true, 4<<30
		if c.has("patient") {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = gridMs(10*c.far), gridMs(10*c.far)
		}
		if c.has("snapshot") {
			cfg.SnapshotEntries, cfg.TrailingLogs = uint64(c.count), 20
			tune, id := cfg.Tune, cfg.ID
			cfg.Tune = func(e *cluster.Engine) {
				tune(e)
				e.Snapshots = gridSnapshots{e.Snapshots, world, id}
			}
		}
		if c.has("old") {
			cfg.Network = oldNetwork{cfg.Network}
		}
		if c.has("tls") {
			ca := scenarios.Must(authority())
			own := scenarios.Must(ca.Issue(certs.Request{Name: certs.Member(cfg.ID)}))
			credentials := scenarios.Must(certs.ParseCredentials(own, scenarios.Must(ca.Pair()).Certificate))
			cfg.Network = transport.TLS{Network: cfg.Network, Credentials: func() certs.Credentials { return credentials }}
		}
	}
}

// writeLive begins ten writes a second, unless size is 0. stop waits for them.
func writeLive(t *testing.T, node *cluster.Node, size int) (stop func() (slowest time.Duration, failed int)) {
	var (
		writers sync.WaitGroup
		mu      sync.Mutex
		slowest time.Duration
		failed  int
	)
	write := func() {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		sent := time.Now()
		_, err := node.Set(ctx, tree.Path{"live"}, gridValue(size, false))
		mu.Lock()
		defer mu.Unlock()
		slowest = max(slowest, time.Since(sent))
		if err != nil {
			failed++
		}
	}
	writing, cancel := context.WithCancel(t.Context())
	writers.Go(func() {
		for ; size > 0 && writing.Err() == nil; time.Sleep(100 * time.Millisecond) {
			writers.Go(write)
		}
	})
	return func() (time.Duration, int) {
		cancel()
		writers.Wait()
		return slowest, failed
	}
}
