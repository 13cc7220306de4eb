package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// threadNamespace is the network namespace of the thread that opens it.
const threadNamespace = "/proc/thread-self/ns/net"

// space is an anonymous network namespace. It exists while it is open or has a process.
type space struct{ handle *os.File }

// newSpace creates a namespace with a loopback interface and a device with the given address.
// Reading the device yields the packets that the namespace sends to its subnet, and writing it
// delivers packets.
func newSpace(address netip.Prefix) (own *space, device *os.File, err error) {
	err = onOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("creating a network namespace: %w", err)
		}
		handle, err := os.Open(threadNamespace)
		if err != nil {
			return err
		}
		if device, err = createDevice(address); err != nil {
			return errors.Join(err, handle.Close())
		}
		own = &space{handle}
		return nil
	})
	return own, device, err
}

// onOwnThread calls action on a thread that exits afterwards, so that no other goroutine runs in
// the namespace.
func onOwnThread(action func() error) error {
	done := make(chan error)
	go func() {
		// Never unlocked, so that the thread exits with the goroutine.
		runtime.LockOSThread()
		done <- action()
	}()
	return <-done
}

// enter moves the calling thread into the namespace. The goroutine must be locked to it.
func (s *space) enter() error {
	if err := unix.Setns(int(s.handle.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("entering a network namespace: %w", err)
	}
	return nil
}

// visit calls action with the calling thread in the namespace, and then moves the thread back.
func (s *space) visit(action func() error) (err error) {
	handle, err := os.Open(threadNamespace)
	if err != nil {
		return err
	}
	home := space{handle}
	defer func() { err = errors.Join(err, home.close()) }()
	if err := s.enter(); err != nil {
		return err
	}
	err = action()
	return errors.Join(err, home.enter())
}

// dial opens a connection from within the namespace. A socket stays in the namespace where it was
// created. The dialer creates it on the calling thread because the address is a literal, which
// needs no lookup or fallback.
func (s *space) dial(ctx context.Context, dial Dial, network, address string) (connection net.Conn, err error) {
	err = onOwnThread(func() error {
		if err := s.enter(); err != nil {
			return err
		}
		connection, err = dial(ctx, network, address)
		return err
	})
	return connection, err
}

func (s *space) close() error { return s.handle.Close() }
