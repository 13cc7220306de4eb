package httpserver

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"example.com/gstate/internal/testkit/tier"
)

// connectTo returns both ends of a loopback connection to a listener with the given timeout.
func connectTo(t *testing.T, timeout time.Duration) (l *ackListener, server, client *net.TCPConn) {
	listener, err := listen("127.0.0.1:0", timeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	dialed, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close() })
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return listener.(*ackListener), accepted.(*net.TCPConn), dialed.(*net.TCPConn)
}

func control(t *testing.T, conn *net.TCPConn, f func(fd int) error) {
	t.Helper()
	var failure error
	raw, err := conn.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { failure = f(int(fd)) })
	}
	if err != nil || failure != nil {
		t.Fatal(err, failure)
	}
}

// vanish makes the kernel drop every packet for conn.
func vanish(t *testing.T, conn *net.TCPConn) {
	control(t, conn, func(fd int) error {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}})
	})
}

func TestConnectionOfAVanishedClientEnds(t *testing.T) {
	tier.Long(t)
	_, server, client := connectTo(t, 100*time.Millisecond)
	vanish(t, client)
	_ = server.SetDeadline(time.Now().Add(time.Minute))
	_, err := server.Write([]byte(": keep-alive\n\n"))
	if err == nil {
		_, err = server.Read(make([]byte, 1))
	}
	if !errors.Is(err, unix.ETIMEDOUT) {
		t.Errorf("the connection ends with %v", err)
	}
}

func TestPausedReaderHasNoAckTimeout(t *testing.T) {
	l, server, client := connectTo(t, time.Hour)
	await := func(state string, want time.Duration) {
		t.Helper()
		for giveUp := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			l.check()
			var millis int
			control(t, server, func(fd int) (err error) {
				millis, err = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
				return err
			})
			if int64(millis) == want.Milliseconds() {
				return
			}
			if time.Now().After(giveUp) {
				t.Fatalf("%s: the timeout is %d ms, want %v", state, millis, want)
			}
		}
	}
	await("idle", time.Hour)
	const sent = 64 << 20 // more than the buffers of both sockets
	go func() { _, _ = server.Write(make([]byte, sent)) }()
	await("paused", 0)
	_, err := io.CopyN(io.Discard, client, sent)
	if err != nil {
		t.Fatal(err)
	}
	await("reading again", time.Hour)
	server.Close()
	l.check()
	if len(l.conns) != 0 {
		t.Error("the listener keeps a closed connection")
	}
}
