package transport

import (
	"net"
	"syscall"
	"testing"
)

func TestOnlyAcceptedConnectionsHaveAnAckTimeout(t *testing.T) {
	for _, network := range []Network{Loopback, Plaintext} {
		listener, err := network.Listen(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		dialed, err := network.Dial(t.Context(), listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer dialed.Close()
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		for conn, want := range map[net.Conn]int{dialed: 0, accepted: 30_000} {
			raw, err := conn.(*net.TCPConn).SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			got := -1
			_ = raw.Control(func(fd uintptr) { got, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout) })
			if got != want || err != nil {
				t.Errorf("the timeout is %d ms, want %d; error %v", got, want, err)
			}
		}
	}
}
