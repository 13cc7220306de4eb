// Package descriptors keeps the connections of clients from taking the last file descriptors of the process,
// which a node needs for its peers, its files and its health probes.
//
// Unix gives a new connection the lowest free descriptor, so its number shows how many were in use, whoever
// holds them. If long-lived connections are refused on the highest numbers, those stay free for others. That
// needs no count that all ports, and the service around the node, would have to share.
package descriptors

import (
	"context"
	"net"
	"syscall"
)

// Pressure says how few descriptors were free when a connection was accepted.
type Pressure int

// The levels after Ample begin at four, three, and one and a half times Step below the limit.
const (
	// Ample means more than four steps, or an unknown number.
	Ample Pressure = iota
	// Low means that idle connections should make room.
	Low
	// Scarce means that the connection should not be kept for a watch, another request that waits, or a mirror.
	Scarce
	// Reserved means that the connection should serve only a peer or a health probe.
	Reserved
)

// Reason is the text with which a request is refused.
const Reason = "the node is running out of file descriptors; raise its limit on open files (ulimit -n)"

// Step returns the number of descriptors in which the levels of Pressure are measured.
func Step() int { return step(limit()) }

// Few returns how many watches, how many other requests that wait, and how many connections of mirrors are served
// although descriptors are scarce. With fewer, the descriptors are held by something else, such as the service around the node.
func Few() int { return Step() / 4 }

func step(limit uint64) int { return int(min(limit/16, 64)) }

// PressureOn returns the pressure under which conn was accepted. It looks through wrappers that have a NetConn method.
func PressureOn(conn net.Conn) (pressure Pressure) {
	switch conn := conn.(type) {
	case interface{ NetConn() net.Conn }:
		return PressureOn(conn.NetConn())
	case syscall.Conn:
		if raw, err := conn.SyscallConn(); err == nil {
			_ = raw.Control(func(number uintptr) { pressure = pressureAt(uint64(number), limit()) }) // fails once conn is closed
		}
	}
	return pressure
}

func pressureAt(number, limit uint64) Pressure {
	switch free, step := limit-min(number, limit), uint64(step(limit)); {
	case free > 4*step:
		return Ample
	case free > 3*step:
		return Low
	case free > step+step/2: // the five quarters of a step that a port accepts without a pause must not fill this level
		return Scarce
	}
	return Reserved
}

type connKey struct{}

// WithConn returns a context for the requests of conn; see PressureIn.
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// PressureIn is PressureOn for the connection that WithConn has put into ctx. It returns Ample if there is none.
func PressureIn(ctx context.Context) Pressure {
	conn, _ := ctx.Value(connKey{}).(net.Conn)
	return PressureOn(conn)
}
