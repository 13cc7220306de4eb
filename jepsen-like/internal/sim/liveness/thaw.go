package liveness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// ThawName is the fault of a liveness run in which a frozen process continues after it was replaced.
const ThawName = "thaw"

// frozenHost is the host of the process that is replaced.
const frozenHost = "frozen"

// thawReplaced freezes a member, starts its volume at a new address, and thaws the old process once
// the successor has caught up. The successor must keep serving, and the old process must stop.
// The freeze holds the process's traffic, but not its timers. It needs disks that are in memory.
func (l *Scenario) thawReplaced(ctx context.Context) error {
	if !l.Has(ThawName) || l.Stores != nil || len(l.Peers) < 3 || !l.AwaitAllReady() {
		return nil
	}
	id := l.shuffledIDs()[0]
	old, err := l.restartOutsideFleet(ctx, id)
	if err != nil {
		return err
	}
	defer old.Close()
	defer l.Net.Crash(frozenHost)
	starting, cancel := context.WithTimeout(ctx, ProgressMax)
	defer cancel()
	if err := old.WaitReady(starting); err != nil {
		l.Violate("all nodes recover without faults", "%s is not ready after a restart: %v; want it ready", id, err)
	}
	if l.Random.IntN(3) == 0 {
		_ = old.TransferLeadership(starting, id) // a follower will do too
	}
	world.Sleep(ctx, time.Duration(l.Random.IntN(1000))*time.Millisecond)

	l.Record("%s freezes as a %s, and is replaced", id, old.Status().Role)
	l.Net.Pause(frozenHost)
	l.addresses.assign(id, endpointOf("successor"))
	if err := errors.Join(l.ForkDisk(id), l.Start(id)); err != nil || !l.AwaitAllReady() {
		return err
	}
	latest := 5000
	if l.Run.Seed%3 == 1 {
		latest = 50 // the thaw races with the successor's first requests
	}
	world.Sleep(ctx, time.Duration(l.Random.IntN(latest))*time.Millisecond)

	l.Record("%s of the old process of %s", ThawName, id)
	l.Net.Resume(frozenHost)
	if !world.Eventually(copyMax, func() bool { return old.Err() != nil }) {
		l.Violate("a replaced process stops", "the old process of %s runs %v after its thaw; want %q", id, copyMax, cluster.ErrExists)
	}
	l.CheckStop("the old process of "+id, old.Err(), world.Duplicate)
	l.awaitAddresses()
	return nil
}

// restartOutsideFleet restarts a member on frozenHost, with the same disk and address. That leaves the
// member's own host, with its probe and its links, to the successor.
func (l *Scenario) restartOutsideFleet(ctx context.Context, id string) (*cluster.Node, error) {
	if err := l.Kill(id); err != nil {
		return nil, err
	}
	for _, other := range l.NodeIDs() {
		l.connect(frozenHost, other)
		if l.IsMirror(other) && l.links.balanced {
			l.Net.Cut(other, frozenHost)
		}
	}
	cfg := l.Config(id)
	l.addresses.assign(frozenHost, cfg.Advertise)
	l.place(&cfg, frozenHost)
	cfg.Logger = cfg.Logger.Named(frozenHost)
	safety := l.Safety
	safety.AllowUnobserved()
	l.Safety = nil // the checker follows one process of each member
	defer func() { l.Safety = safety }()
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("restarting %s without faults: %w", id, err)
	}
	return node, nil
}

// connect gives the link between two hosts a latency.
func (l *Scenario) connect(a, b string) {
	latency := time.Duration(200+l.Random.IntN(2000)) * time.Microsecond
	l.Net.Delay(a, b, latency)
	l.Net.Delay(b, a, latency)
}
