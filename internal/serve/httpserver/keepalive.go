package httpserver

import (
	"context"
	"net"
	"net/http"

	"example.com/gstate/internal/descriptors"
)

type limiterKey struct{}

// attach is the ConnContext that LimitKeepAlive needs.
func (l *connectionLimiter) attach(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(context.WithValue(ctx, limiterKey{}, l), connectionKey{}, c)
}

// LimitKeepAlive makes the response to r the last of its connection, if idle connections would otherwise use up the
// file descriptors. It affects only HTTP/1 requests to a server from New. Such a server displaces no connection for its
// descriptor, because that would fail a request to the service's own routes that the client may be sending.
func LimitKeepAlive(w http.ResponseWriter, r *http.Request) {
	l, ok := r.Context().Value(limiterKey{}).(*connectionLimiter)
	if !ok || r.ProtoMajor != 1 || r.Header.Get("Upgrade") != "" {
		return
	}
	// The step before the scarce descriptors stays available to watches and mirrors.
	step, free := descriptors.Step(), descriptors.Free(r.Context().Value(connectionKey{}).(net.Conn))
	crowded := free < (descriptors.ScarceSteps+1)*step && l.idle() > step
	// The connections of a burst become idle only after their responses, so the last descriptors are never kept.
	if crowded || free < step*3/2 {
		w.Header().Set("Connection", "close")
	}
}

// idle returns the number of connections without a request, on a server from New.
func (l *connectionLimiter) idle() int {
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	return len(l.waiting)
}
