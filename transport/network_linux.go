package transport

import "syscall"

// tcpUserTimeout is the socket option TCP_USER_TIMEOUT, which package syscall lacks on some architectures.
const tcpUserTimeout = 0x12

// setAckTimeout gives a listening socket ackTimeout, which its connections inherit. If that fails, the system's default applies.
func setAckTimeout(c syscall.RawConn) {
	_ = c.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(ackTimeout.Milliseconds()))
	})
}
