package main

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// delayProxy forwards TCP connections to a target, and delays each direction by half a round trip.
// It reads without waiting for earlier data to leave, so it limits neither the bandwidth nor the
// amount of data in flight. Connecting is not delayed.
type delayProxy struct {
	listener net.Listener
	target   string
	oneWay   atomic.Int64 // a time.Duration
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// newDelayProxy starts a proxy that listens on address. The caller must close it.
func newDelayProxy(address, target string, roundTrip time.Duration) (*delayProxy, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &delayProxy{listener: listener, target: target, cancel: cancel}
	p.setRoundTrip(roundTrip)
	p.running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { p.serve(ctx, conn) })
		}
	})
	return p, nil
}

// setRoundTrip sets the delay of the data that arrives from now on, also on open connections.
func (p *delayProxy) setRoundTrip(roundTrip time.Duration) { p.oneWay.Store(int64(roundTrip / 2)) }

func (p *delayProxy) delay() time.Duration { return time.Duration(p.oneWay.Load()) }

// close closes all connections and waits for the proxy's goroutines.
func (p *delayProxy) close() {
	p.listener.Close()
	p.cancel()
	p.running.Wait()
}

func (p *delayProxy) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", p.target)
	if err != nil {
		return // the client sees a closed connection and retries
	}
	closeBoth := func() {
		client.Close()
		server.Close()
	}
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	var directions sync.WaitGroup
	for _, pair := range [][2]net.Conn{{client, server}, {server, client}} {
		line := &delayLine{wake: make(chan struct{}, 1)}
		directions.Go(func() { line.receive(pair[0], p.delay) })
		directions.Go(func() {
			if line.deliver(pair[1].(*net.TCPConn)) != nil {
				closeBoth()
			}
		})
	}
	directions.Wait()
}

// delayLine holds the data that is in flight in one direction of a connection.
type delayLine struct {
	mu     sync.Mutex
	chunks []chunk
	// wake signals new chunks, and is closed after the last one.
	wake chan struct{}
}

// chunk is the result of one read, with the time at which to forward it.
type chunk struct {
	data []byte
	due  time.Time
}

// receive queues data until from ends.
func (l *delayLine) receive(from net.Conn, delay func() time.Duration) {
	defer close(l.wake)
	buffer := make([]byte, 256<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			next := chunk{due: time.Now().Add(delay()), data: bytes.Clone(buffer[:n])}
			l.mu.Lock()
			l.chunks = append(l.chunks, next)
			l.mu.Unlock()
			select {
			case l.wake <- struct{}{}:
			default:
			}
		}
		if err != nil {
			return
		}
	}
}

// deliver writes each chunk when it is due, and then forwards the end of the stream.
func (l *delayLine) deliver(to *net.TCPConn) error {
	timer, err := newPreciseTimer()
	if err != nil {
		return err
	}
	defer timer.close()
	for range l.wake {
		l.mu.Lock()
		chunks := l.chunks
		l.chunks = nil
		l.mu.Unlock()
		for len(chunks) > 0 {
			if err := timer.sleep(time.Until(chunks[0].due)); err != nil {
				return err
			}
			var due net.Buffers
			for now := time.Now(); len(chunks) > 0 && !chunks[0].due.After(now); chunks = chunks[1:] {
				due = append(due, chunks[0].data)
			}
			if _, err := due.WriteTo(to); err != nil {
				return err
			}
		}
	}
	return to.CloseWrite()
}
