// Package table overloads real processes that embed a node, in a fixed set of scenarios: the rows of a table.
// It measures each row, compares the figures with the row's requirements, and runs the checkers on its history.
package table

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
)

// Row is one scenario.
type Row struct {
	Name string
	// Alone is set if the load uses CPU time, so that it would disturb other rows and be disturbed by them.
	Alone bool

	load runqueue.Load
	// loaded selects the instances that get the load.
	loaded   selection
	liveHeap int
	// handler, if not zero, makes all instances serve HTTP requests, and sends each more than it can serve.
	handler protocol.Handler
	// secure adds TLS, a mirror and readiness probes.
	secure bool
	// disturb, if not nil, stops or kills processes during the load.
	disturb  disturbance
	required requirements
}

// UsesAdmit reports whether the row needs service.Admit, which only instances that are built from the working tree have.
func (r Row) UsesAdmit() bool { return r.handler.MaxWait > 0 }

// requirements are what a row must meet in addition to the checkers. No surviving instance may lose its session
// or its lock, except as losses and slowWrite allow.
type requirements struct {
	// elections is the most new terms, or unlimited.
	elections int
	// noFailures forbids failed writes and reads.
	noFailures bool
	// median and outage, if not 0, are exclusive limits of the figures of the same names.
	median, outage time.Duration
	// slowWrite, if not 0, allows a holder to give up its lock because no refresh has completed in time, provided
	// that a write has taken this long. If all writes were faster, a missed refresh indicates a bug in the holder.
	slowWrite time.Duration
	// ready requires that every probe and every status finds its node ready.
	ready bool
	// losses allows lost locks and sessions.
	losses bool
	// served is the least share of their capacity that the survivors must spend on HTTP requests that succeed.
	served float64
}

const unlimited = -1

// selection reports whether it includes an instance. The leader has rank 0, the followers 1 and 2, and a mirror 3.
type selection func(rank int) bool

func all(int) bool                    { return true }
func none(int) bool                   { return false }
func leader(rank int) bool            { return rank == 0 }
func followers(rank int) bool         { return rank > 0 }
func leaderAndFollower(rank int) bool { return rank < 2 }

// Rows returns all rows.
func Rows() []Row {
	yielding := func(n int) runqueue.Load { return runqueue.Load{Goroutines: n, Turn: time.Millisecond} }
	preempted := func(n int) runqueue.Load { return runqueue.Load{Goroutines: n, Turn: time.Millisecond, NoYield: true} }
	spinning, allocating, limited := preempted(100), yielding(2000), yielding(5000)
	spinning.Spin, allocating.Allocate, limited.Limited = true, 32<<10, true
	admitted := func(cost time.Duration) protocol.Handler { return protocol.Handler{Cost: cost, MaxWait: time.Second} }
	var (
		steady     = requirements{noFailures: true}
		fast       = requirements{noFailures: true, median: 500 * time.Millisecond}
		ready      = requirements{noFailures: true, median: fast.median, ready: true}
		noFailures = requirements{elections: unlimited, noFailures: true}
		handover   = requirements{elections: unlimited, outage: 4 * time.Second}
		failover   = requirements{elections: unlimited, outage: 10 * time.Second}
		// Two consecutive refreshes of a lock must complete within 12 s, and each write can take over 6 s.
		// The threshold is lower, because the timed writes are not the refreshes themselves.
		slow = requirements{noFailures: true, slowWrite: 5 * time.Second}

		onlyCheckers    = requirements{elections: unlimited, losses: true}
		serving         = requirements{noFailures: true, median: fast.median, served: 0.5}
		servingFailover = requirements{elections: unlimited, outage: handover.outage, served: serving.served}
	)
	return []Row{
		{Name: "all-600", load: yielding(600), loaded: all, required: fast},
		{Name: "all-2000", load: yielding(2000), loaded: all, required: fast},
		{Name: "all-5000", load: yielding(5000), loaded: all, required: fast},
		{Name: "semaphore-5000", load: limited, loaded: all, required: fast},
		{Name: "preempted-100", load: preempted(100), loaded: all, required: steady},
		{Name: "preempted-200", load: preempted(200), loaded: all, required: slow},
		{Name: "tls-mirror", load: yielding(2000), loaded: all, secure: true, required: ready},
		{Name: "followers", load: yielding(2000), loaded: followers, required: requirements{elections: 1}},
		{Name: "leader-and-follower", load: yielding(2000), loaded: leaderAndFollower, required: requirements{elections: 1}},
		{Name: "leader-2000", load: yielding(2000), loaded: leader, required: handover},
		{Name: "leader-5000", load: yielding(5000), loaded: leader, required: handover},
		{Name: "leader-killed", load: yielding(2000), loaded: all, disturb: killLeader, required: failover},
		{Name: "leader-frozen", load: yielding(2000), loaded: all, disturb: freezeLeader, required: failover},
		{Name: "leader-stalls", loaded: none, disturb: stallLeader, required: steady},
		{Name: "stopped", loaded: none, disturb: stopFollowerThenLeader, required: handover},
		{Name: "quota", load: yielding(600), loaded: all, disturb: throttle, required: steady},
		{Name: "http-10ms", loaded: none, handler: protocol.Handler{Cost: 10 * time.Millisecond}, required: onlyCheckers},
		{Name: "admit-10ms", loaded: none, handler: admitted(10 * time.Millisecond), required: serving},
		{Name: "admit-leader-killed", loaded: none, handler: admitted(10 * time.Millisecond), disturb: killLeader, required: servingFailover},
		{Name: "admit-4ms", Alone: true, loaded: none, handler: admitted(4 * time.Millisecond), required: serving},
		{Name: "real-cpus", Alone: true, load: spinning, loaded: all, required: steady},
		{Name: "allocating", Alone: true, load: allocating, loaded: all, liveHeap: 100 << 20, required: fast},
		{Name: "allocating-tiny-heap", Alone: true, load: allocating, loaded: all, required: noFailures},
	}
}

// Names returns the names of all rows.
func Names() (names []string) {
	for _, row := range Rows() {
		names = append(names, row.Name)
	}
	return names
}

// Select returns the named rows in order. The name "all" selects every row, and a repeated name repeats its row.
func Select(names []string) (selected []Row, err error) {
	for _, name := range names {
		switch at := slices.Index(Names(), name); {
		case name == "all":
			selected = append(selected, Rows()...)
		case at < 0:
			return nil, fmt.Errorf("unknown row %q, want all, or some of %s", name, strings.Join(Names(), ", "))
		default:
			selected = append(selected, Rows()[at])
		}
	}
	return selected, nil
}
