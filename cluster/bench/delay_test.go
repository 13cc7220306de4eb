package main

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"
)

func TestProxyAcceptsAWholeStreamAndDeliversItInOrder(t *testing.T) {
	conn, stop, err := dialEcho(10 * time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	conn.SetDeadline(time.Now().Add(30 * time.Second))
	// The stream exceeds the kernel's buffers, and nothing is read until all of it has been written.
	sent := make([]byte, 32<<20)
	rand.NewChaCha8([32]byte{}).Read(sent)
	if _, err := conn.Write(sent); err != nil {
		t.Fatal(err)
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the echo of %d bytes differs and has %d: %v", len(sent), len(got), err)
	}
}

// A slow machine cannot fail this test, because it checks only lower bounds.
func TestNoSystemBypassesTheDelay(t *testing.T) {
	r := bench(t, "-systems", "gstate,etcd,dragonboat", "-experiments", "delay", "-rtt", "20ms", "-places", "leader")
	for _, system := range r.Systems {
		for _, suffix := range []string{"p50", "achieved RTT"} {
			name := "writes at 20ms RTT, 1 writers on the leader " + suffix
			if ms := r.figure(name, system); ms < 20 {
				t.Errorf("%q is %v ms for %s, want at least 20", name, ms, system)
			}
		}
		if points := r.points(system); len(points) > 0 {
			t.Errorf("the plot of undelayed writes has %v", points)
		}
	}
}
