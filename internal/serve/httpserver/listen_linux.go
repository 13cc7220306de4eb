package httpserver

import (
	"cmp"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// adjustAckTimeout sets the TCP_USER_TIMEOUT of conn to timeout, or clears it while the peer is a paused reader.
func adjustAckTimeout(conn *net.TCPConn, timeout time.Duration) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) {
		var info *unix.TCPInfo
		info, failure = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if failure != nil {
			return
		}
		if isPaused(info) {
			timeout = 0
		}
		failure = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
	})
	return cmp.Or(err, failure)
}

// isPaused reports whether data waits only for the peer's receive window, and the peer acknowledges the probes of
// that window. One probe may be on its way.
func isPaused(info *unix.TCPInfo) bool {
	return info.Notsent_bytes > 0 && info.Unacked == 0 && info.Probes <= 1
}
