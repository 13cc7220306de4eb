//go:build !linux

package transport

import "syscall"

// setAckTimeout does nothing, because only Linux has TCP_USER_TIMEOUT.
func setAckTimeout(syscall.RawConn) {}
