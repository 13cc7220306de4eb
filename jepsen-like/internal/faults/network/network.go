package network

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// The network modes, for Open.
const (
	// Auto is Namespaces if they are available, else Proxies.
	Auto = "auto"
	// Namespaces gives each node its own network, and forwards every packet between them.
	Namespaces = "namespaces"
	// Proxies puts the nodes on the loopback interface, and relays every connection between them.
	Proxies = "proxies"
	// Plain puts the nodes on the loopback interface, without faults.
	Plain = "plain"
)

var (
	// ErrUnknownWay is matched by the error for an unknown mode.
	ErrUnknownWay = errors.New("unknown network mode")
	// ErrUnavailable is matched by the error for a mode that this machine does not support.
	ErrUnavailable = errors.New("not available here")
	// ErrUnsupported is matched by the error for a fault that the mode does not support.
	ErrUnsupported = errors.New("not supported in this network mode")
)

// Network connects nodes and injects faults into the links between them. It is safe for concurrent
// use.
type Network interface {
	nemesis.Links
	// Place returns a node's own addresses and those of its peers.
	Place(id string) Place
	// Elsewhere returns a new address, reachable by all peers, for a node that listened on listen.
	Elsewhere(listen string) (string, error)
	// Enter calls start so that the processes it starts are on the node's network. The calling
	// goroutine must be locked to its thread.
	Enter(id string, start func() error) error
	// Dial wraps a dialer for the harness's connections to nodes, which no fault affects.
	Dial(dial Dial) Dial
	// Close stops all goroutines and releases all resources. The nodes must have exited.
	Close() error
}

// Dial opens connections, as net.Dialer.DialContext does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Place holds a node's addresses.
type Place struct {
	// Listen is the node's address for peers, and HTTP its address for clients.
	Listen, HTTP string
	// Peers has the address at which this node reaches each node, by ID. Its own entry is Listen.
	Peers map[string]string
}

// Open connects nodes in the named mode. The seed determines each packet's fate. The text says
// which mode was chosen and why.
func Open(mode string, ids []string, seed uint64) (Network, string, error) {
	switch mode {
	case Plain:
		network, err := openPlain(ids)
		return network, "plain (requested): the nodes share the loopback interface, so there are no network faults", err
	case Namespaces:
		network, err := openNamespaces(ids, seed)
		return network, "namespaces (requested): one per node, connected by a packet switch", err
	case Proxies:
		network, err := openProxies(ids, seed)
		return network, "proxies (requested): connections between nodes go through this process", err
	case Auto:
		network, err := openNamespaces(ids, seed)
		if !errors.Is(err, ErrUnavailable) {
			return network, "namespaces: one per node, connected by a packet switch", err
		}
		network, problem := openProxies(ids, seed)
		return network, fmt.Sprintf("proxies, because namespaces are unavailable: %v", err), problem
	}
	return nil, "", fmt.Errorf("%w: %q, want %s", ErrUnknownWay, mode, strings.Join(Ways(), ", "))
}

// Ways returns the names of the modes.
func Ways() []string { return []string{Auto, Namespaces, Proxies, Plain} }

// plain is the mode Plain.
type plain struct {
	*lines
	places map[string]Place
}

// openPlain chooses free ports.
func openPlain(ids []string) (*plain, error) {
	addresses, err := freeAddresses(2 * len(ids))
	if err != nil {
		return nil, err
	}
	p := &plain{lines: newLines(ids, 0), places: map[string]Place{}}
	peers := map[string]string{}
	for i, id := range ids {
		peers[id] = addresses[2*i]
		p.places[id] = Place{Listen: addresses[2*i], HTTP: addresses[2*i+1], Peers: peers}
	}
	return p, nil
}

// Supports returns nil only for a healthy link.
func (p *plain) Supports(link nemesis.Link) error {
	if link != (nemesis.Link{}) {
		return fmt.Errorf("%w: the nodes share the loopback interface", ErrUnsupported)
	}
	return nil
}

// SetLink rejects any faulty link.
func (p *plain) SetLink(from, to string, link nemesis.Link) error {
	if err := p.Supports(link); err != nil {
		return err
	}
	return p.lines.SetLink(from, to, link)
}

func (p *plain) Place(id string) Place { return p.places[id] }

func (p *plain) Elsewhere(string) (string, error) {
	free, err := freeAddresses(1)
	if err != nil {
		return "", err
	}
	return free[0], nil
}

// Enter implements Network. All processes share the loopback interface.
func (p *plain) Enter(_ string, start func() error) error { return start() }

func (p *plain) Dial(dial Dial) Dial { return dial }

func (p *plain) Close() error { return nil }

// The nodes' ports are below the ephemeral range. Otherwise a client connection could take the port
// of a stopped node, which then could not restart.
const (
	firstPort = 15000
	lastPort  = 30000
)

var errNoPorts = errors.New("no free ports")

// freeAddresses returns unused loopback addresses. It starts at a random port, so that two
// harnesses seldom collide. The ports are not reserved, so a collision makes a node fail to start.
func freeAddresses(count int) ([]string, error) {
	var addresses []string
	ports := lastPort - firstPort
	start := rand.IntN(ports)
	for i := 0; i < ports && len(addresses) < count; i++ {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+(start+i)%ports)
		listener, err := net.Listen("tcp", address)
		if err != nil {
			continue
		}
		if err := listener.Close(); err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	if len(addresses) < count {
		return nil, fmt.Errorf("%w: %d of %d between %d and %d", errNoPorts, len(addresses), count, firstPort, lastPort)
	}
	return addresses, nil
}
