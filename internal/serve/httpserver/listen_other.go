//go:build !linux

package httpserver

import (
	"errors"
	"net"
	"time"
)

// adjustAckTimeout fails, because only Linux has TCP_USER_TIMEOUT.
func adjustAckTimeout(*net.TCPConn, time.Duration) error { return errors.ErrUnsupported }
