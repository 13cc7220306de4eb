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

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// Each node has its own network, so all use the same ports. peerPort is the first port for peers.
const (
	httpPort = 7000
	peerPort = 7001
)

// nodesNet is the nodes' subnet. It exists only in their namespaces.
var nodesNet = netip.MustParsePrefix("10.0.0.0/24")

// namespaces gives each node a network namespace with one device that leads to the switch.
type namespaces struct {
	*packetSwitch
	spaces map[string]*space
	places map[string]Place
}

// openNamespaces creates the namespaces and the switch. The error matches ErrUnavailable if the
// machine does not allow it.
func openNamespaces(ids []string, seed uint64) (Network, error) {
	n := &namespaces{spaces: map[string]*space{}, places: map[string]Place{}}
	var ports []port
	peers := map[string]string{}
	address := nodesNet.Addr()
	for _, id := range ids {
		address = address.Next()
		own, device, err := newSpace(netip.PrefixFrom(address, nodesNet.Bits()))
		if err != nil {
			n.packetSwitch = newSwitch(newLines(ids, seed), ports) // for Close to release the ports
			return nil, errors.Join(fmt.Errorf("namespaces: %w: %w", ErrUnavailable, err), n.Close())
		}
		n.spaces[id] = own
		ports = append(ports, port{id, address, device})
		peers[id] = netip.AddrPortFrom(address, peerPort).String()
		n.places[id] = Place{Listen: peers[id], HTTP: netip.AddrPortFrom(address, httpPort).String(), Peers: peers}
	}
	n.packetSwitch = newSwitch(newLines(ids, seed), ports)
	return n, nil
}

// Supports returns nil, because the switch supports every fault.
func (n *namespaces) Supports(nemesis.Link) error { return nil }

func (n *namespaces) Place(id string) Place { return n.places[id] }

func (n *namespaces) Elsewhere(listen string) (string, error) {
	address, err := netip.ParseAddrPort(listen)
	return netip.AddrPortFrom(address.Addr(), address.Port()+1).String(), err
}

func (n *namespaces) Enter(id string, start func() error) error {
	own, ok := n.spaces[id]
	if !ok {
		return fmt.Errorf("%w: %q", ErrUnknownNode, id)
	}
	return own.visit(start)
}

// Dial implements Network. The connection starts inside the node's namespace and bypasses the
// switch.
func (n *namespaces) Dial(dial Dial) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		for id, place := range n.places {
			if place.HTTP == address {
				return n.spaces[id].dial(ctx, dial, network, address)
			}
		}
		return dial(ctx, network, address)
	}
}

func (n *namespaces) Close() error {
	problems := []error{n.packetSwitch.close()}
	for _, s := range n.spaces {
		problems = append(problems, s.close())
	}
	return errors.Join(problems...)
}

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
	mask, _ := netip.AddrFrom4([4]byte{255, 255, 255, 255}).Prefix(address.Bits())
	up := func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING); return nil }
	return errors.Join(
		configure(control, deviceName, unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(address.Addr().AsSlice()) }),
		configure(control, deviceName, unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr(mask.Addr().AsSlice()) }),
		configure(control, deviceName, unix.SIOCSIFFLAGS, up),
		configure(control, loopback, unix.SIOCSIFFLAGS, up),
	)
}

// configure performs an ioctl on an interface. fill sets the argument.
func configure(fd int, name string, ioctl uint, fill func(*unix.Ifreq) error) error {
	request, err := unix.NewIfreq(name)
	if err == nil {
		err = fill(request)
	}
	if err == nil {
		err = unix.IoctlIfreq(fd, ioctl, request)
	}
	if err != nil {
		return fmt.Errorf("ioctl %#x on interface %s: %w", ioctl, name, err)
	}
	return nil
}
