package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

const (
	tunPath    = "/dev/net/tun"
	deviceName = "nodes"
	loopback   = "lo"
)

// createDevice creates the TUN device in the calling thread's namespace, and brings it and the loopback
// interface up. Closing the device removes it.
func createDevice(address netip.Prefix) (*os.File, error) {
	device, err := openTUN()
	if err != nil {
		return nil, err
	}
	if err := bringUp(address); err != nil {
		return nil, errors.Join(err, device.Close())
	}
	return device, nil
}

// openTUN creates a device for raw IP packets. The descriptor is non-blocking and is attached
// before the runtime's poller sees it, so that a read waits and Close interrupts it.
func openTUN() (*os.File, error) {
	fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", tunPath, err)
	}
	request, err := unix.NewIfreq(deviceName)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("creating a device with %s: %w", tunPath, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), tunPath), nil
}

// bringUp gives the device its address. The mask adds a route to the whole prefix.
func bringUp(address netip.Prefix) (err error) {
	// Any socket gives access to its namespace's interfaces.
	control, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("opening a control socket: %w", err)
	}
	defer func() { err = errors.Join(err, unix.Close(control)) }()
	return errors.Join(
		configure(control, deviceName, unix.SIOCSIFADDR, address.Addr()),
		configure(control, deviceName, unix.SIOCSIFNETMASK, mask(address)),
		raise(control, deviceName),
		raise(control, loopback),
	)
}

// mask returns the mask of a prefix, as in 255.255.255.0.
func mask(prefix netip.Prefix) netip.Addr {
	all, _ := netip.AddrFrom4([4]byte{255, 255, 255, 255}).Prefix(prefix.Bits())
	return all.Addr()
}

// configure sets an address of an interface.
func configure(control int, name string, what uint, address netip.Addr) error {
	request, err := unix.NewIfreq(name)
	if err == nil {
		err = request.SetInet4Addr(address.AsSlice())
	}
	if err == nil {
		err = unix.IoctlIfreq(control, what, request)
	}
	if err != nil {
		return fmt.Errorf("address %v of interface %s: %w", address, name, err)
	}
	return nil
}

// raise brings an interface up.
func raise(control int, name string) error {
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
		err = unix.IoctlIfreq(control, unix.SIOCSIFFLAGS, request)
	}
	if err != nil {
		return fmt.Errorf("interface %s cannot be brought up: %w", name, err)
	}
	return nil
}
