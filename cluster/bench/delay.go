package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// delayWriters are the numbers of writers in the delay experiment.
var delayWriters = []int{1, 16}

// probeInterval is the pause between two measurements of the round-trip time.
const probeInterval = 20 * time.Millisecond

// delayedWrites measures writes over links with a delay, and the round-trip time achieved during each load.
func delayedWrites(ctx context.Context, f *fleet, o Options) (all []Figure, err error) {
	placements, err := f.placements(ctx, o.Places)
	if err != nil {
		return nil, err
	}
	load := Load{Kind: Writes, Lasts: o.Duration, Keys: keys, Bytes: valueBytes}
	for _, load.Clients = range delayWriters {
		for _, at := range placements {
			var probing sync.WaitGroup
			var roundTrips []time.Duration
			var errProbe error
			probing.Go(func() { roundTrips, errProbe = probeRoundTrips(ctx, o.RoundTrip, o.Duration) })
			done, _, err := f.measure(ctx, at.numbers, load)
			probing.Wait()
			if err := errors.Join(err, errProbe); err != nil {
				return nil, err
			}
			name := fmt.Sprintf("writes at %v RTT, %d writers%s", o.RoundTrip, load.Clients, at.suffix)
			all = append(append(all, done.figures(name)...), medianTime(name+" achieved RTT", roundTrips))
		}
	}
	return all, nil
}

// probeRoundTrips sends single bytes to an echo server through a delayProxy for the given duration, and
// returns at least one round-trip time. The proxy shares this process with those of the nodes, so it is
// subject to the same scheduling delays.
func probeRoundTrips(ctx context.Context, roundTrip, duration time.Duration) (times []time.Duration, err error) {
	conn, stop, err := dialEcho(roundTrip)
	if err != nil {
		return nil, err
	}
	defer stop()
	var message [1]byte
	for end := time.Now().Add(duration); len(times) == 0 || time.Now().Before(end); time.Sleep(probeInterval) {
		began := time.Now()
		if _, err := conn.Write(message[:]); err != nil {
			return nil, err
		}
		if _, err := conn.Read(message[:]); err != nil || ctx.Err() != nil {
			return nil, errors.Join(err, ctx.Err())
		}
		times = append(times, time.Since(began))
	}
	return times, nil
}

// dialEcho connects to a new echo server through a new delayProxy. stop closes all three.
func dialEcho(roundTrip time.Duration) (conn net.Conn, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	proxy, err := newDelayProxy("127.0.0.1:0", listener.Addr().String(), roundTrip)
	if err != nil {
		return nil, nil, errors.Join(err, listener.Close())
	}
	var echo sync.WaitGroup
	echo.Go(func() {
		if peer, err := listener.Accept(); err == nil {
			defer peer.Close()
			io.Copy(peer, peer) // the client sees any failure
		}
	})
	stopServers := func() {
		proxy.close()
		listener.Close()
		echo.Wait()
	}
	if conn, err = net.Dial("tcp", proxy.listener.Addr().String()); err != nil {
		stopServers()
		return nil, nil, err
	}
	return conn, func() {
		conn.Close()
		stopServers()
	}, nil
}
