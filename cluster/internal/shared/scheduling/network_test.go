//go:build unix

package scheduling

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/transport"
)

func newNetwork(t testing.TB) (Network, *listener) {
	n := Network{Sockets: transport.Loopback, Monitor: new(Monitor)}
	l, err := n.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		l.Close()
		n.setWait(0)
		n.poller.wait()
		if open := len(n.poller.sockets); open > 0 {
			t.Errorf("the poller still has %d sockets", open)
		}
	})
	return n, l.(*listener)
}

// connect returns both ends of a connection.
func connect(t testing.TB, n Network, l net.Listener) (dialed, accepted *conn) {
	t.Helper()
	out, err := n.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	in, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close(); in.Close() })
	return out.(*conn), in.(*conn)
}

// awaitPolled returns once the socket's reader waits for the poller.
func awaitPolled(s *socket) {
	for !s.waiting.Load() {
		time.Sleep(time.Millisecond)
	}
}

func TestPolledReadEndsAsAnOrdinaryOne(t *testing.T) {
	for name, c := range map[string]struct {
		event func(n Network, reader, peer net.Conn)
		want  error
	}{
		"data":            {func(_ Network, _, peer net.Conn) { peer.Write([]byte{1}) }, nil},
		"end of stream":   {func(_ Network, _, peer net.Conn) { peer.Close() }, io.EOF},
		"close":           {func(_ Network, reader, _ net.Conn) { reader.Close() }, net.ErrClosed},
		"past deadline":   {func(_ Network, reader, _ net.Conn) { reader.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded},
		"future deadline": {func(_ Network, reader, _ net.Conn) { reader.SetReadDeadline(time.Now().Add(10 * time.Millisecond)) }, os.ErrDeadlineExceeded},
		"data after the overload": {func(n Network, reader, peer net.Conn) {
			n.setWait(0)
			for reader.(*conn).socket.waiting.Load() {
				time.Sleep(time.Millisecond)
			}
			peer.Write([]byte{1})
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			n, l := newNetwork(t)
			peer, reader := connect(t, n, l)
			reader.SetReadDeadline(time.Now().Add(time.Hour))
			results := make(chan error)
			go func() { _, err := reader.Read(make([]byte, 1)); results <- err }()
			runtime.Gosched() // the read usually begins in Go's network poller
			n.setWait(time.Second)
			awaitPolled(reader.socket)
			c.event(n, reader, peer)
			if err := <-results; !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestPolledListenerAcceptsAndCloses(t *testing.T) {
	n, l := newNetwork(t)
	results := make(chan error)
	accept := func() {
		c, err := l.Accept()
		if err == nil {
			err = c.Close()
		}
		results <- err
	}
	go accept()
	runtime.Gosched()
	n.setWait(time.Second)
	awaitPolled(l.socket)
	c, err := n.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := <-results; err != nil {
		t.Error(err)
	}
	go accept()
	awaitPolled(l.socket)
	l.Close()
	if err := <-results; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}

func TestPollerWakesAllReadersThatAreReadyTogether(t *testing.T) {
	for _, count := range []int{mostInTurn / 2, 2 * mostInTurn} {
		n, l := newNetwork(t)
		n.setWait(time.Second)
		n.poller.queued.Store(true)
		var readers sync.WaitGroup
		var peers []net.Conn
		for range count {
			peer, reader := connect(t, n, l)
			peers = append(peers, peer)
			readers.Go(func() {
				if _, err := reader.Read(make([]byte, 1)); err != nil {
					t.Error(err)
				}
			})
			awaitPolled(reader.socket)
		}
		n.poller.mu.Lock() // no poll begins before all have data
		for _, peer := range peers {
			peer.Write([]byte{1})
		}
		n.poller.mu.Unlock()
		readers.Wait()
	}
}

func TestOneTickWakesOneReaderOnlyWhileTheQueueIsLong(t *testing.T) {
	for _, test := range []struct {
		queued       bool
		ready, woken int
	}{
		{queued: true, ready: mostInTurn, woken: 1},
		{queued: true, ready: mostInTurn + 1, woken: mostInTurn + 1},
		{queued: false, ready: mostInTurn, woken: mostInTurn},
	} {
		n, l := newNetwork(t)
		n.poller.queued.Store(test.queued)
		var sockets []*socket
		for range test.ready {
			peer, reader := connect(t, n, l)
			peer.Close()
			reader.Read(make([]byte, 1)) // once the end of the stream has arrived, the socket stays readable
			reader.socket.waiting.Store(true)
			sockets = append(sockets, reader.socket)
		}
		ticks, stopped := make(chan time.Time), make(chan struct{})
		go func() { ticks <- time.Now(); close(stopped) }()
		n.poller.work(ticks, stopped)
		woken := 0
		for _, s := range sockets {
			woken += len(s.wake)
		}
		if woken != test.woken {
			t.Errorf("%+v: %d readers were woken", test, woken)
		}
	}
}

// BenchmarkPolledResponses times the responses of 22 peers, as to a leader's write.
func BenchmarkPolledResponses(b *testing.B) {
	for _, state := range []string{"calm", "after-a-burst", "long-queue"} {
		b.Run(state, func(b *testing.B) {
			n, l := newNetwork(b)
			received := make(chan struct{})
			var peers []net.Conn
			for range 22 {
				peer, reader := connect(b, n, l)
				peers = append(peers, peer)
				go func() {
					for buffer := make([]byte, 1); ; received <- struct{}{} {
						_, err := reader.Read(buffer)
						if err != nil {
							return
						}
					}
				}()
			}
			n.poller.setActive(state != "calm")
			n.poller.queued.Store(state == "long-queue")
			for b.Loop() {
				for _, peer := range peers {
					peer.Write([]byte{1})
				}
				for range peers {
					<-received
				}
			}
		})
	}
}

func TestStreamsStayIntactWhileTheOverloadComesAndGoes(t *testing.T) {
	n, l := newNetwork(t)
	sent := make([]byte, 256<<10)
	rand.NewChaCha8([32]byte{}).Read(sent)
	var streams sync.WaitGroup
	for i := range 8 {
		out, in := connect(t, n, l)
		if i%2 == 0 {
			in.SetDeadline(time.Now().Add(time.Hour))
		}
		streams.Go(func() {
			defer out.Close()
			for rest := sent; len(rest) > 0; time.Sleep(100 * time.Microsecond) {
				written, _ := out.Write(rest[:min(len(rest), 4<<10)])
				rest = rest[written:]
			}
		})
		streams.Go(func() {
			if got, err := io.ReadAll(in); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("received %d of %d bytes: %v", len(got), len(sent), err)
			}
		})
	}
	done := make(chan struct{})
	go func() { streams.Wait(); close(done) }()
	for wait := time.Second; ; wait = time.Second - wait {
		n.setWait(wait)
		select {
		case <-done:
			return
		case <-time.After(rand.N(2 * pollInterval)):
		}
	}
}

// Package descriptors needs the number of a mirror's connection.
func TestPolledConnectionShowsItsDescriptor(t *testing.T) {
	n, l := newNetwork(t)
	_, in := connect(t, n, l)
	var found uintptr
	raw, err := net.Conn(in).(syscall.Conn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { found = fd })
	}
	if err != nil || found != in.socket.fd {
		t.Errorf("got %d, %v, want %d", found, err, in.socket.fd)
	}
}
