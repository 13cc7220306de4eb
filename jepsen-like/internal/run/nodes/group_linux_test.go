package nodes_test

import (
	"net"
	"syscall"
	"testing"
)

// A terminal's interrupt must reach only the harness's group.
func TestNodesHaveOwnProcessGroups(t *testing.T) {
	_, _, fakes := running(t, 2)
	for id, g := range fakes {
		pid := peerOf(t, g.connection)
		group, err := syscall.Getpgid(pid)
		must(t, err)
		if group != pid {
			t.Errorf("node %s is process %d of group %d", id, pid, group)
		}
	}
}

// peerOf returns the process ID of the connection's peer.
func peerOf(t *testing.T, connection net.Conn) int {
	t.Helper()
	raw, err := connection.(*net.UnixConn).SyscallConn()
	must(t, err)
	var peer *syscall.Ucred
	var asked error
	must(t, raw.Control(func(fd uintptr) {
		peer, asked = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}))
	must(t, asked)
	return int(peer.Pid)
}
