package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"example.com/gstate/jepsen-like/nemesis"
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
		return openBest(ids, seed)
	}
	return nil, "", fmt.Errorf("%w: %q, want %s", ErrUnknownWay, mode, strings.Join(Ways(), ", "))
}

// Ways returns the names of the modes.
func Ways() []string { return []string{Auto, Namespaces, Proxies, Plain} }

// openBest uses namespaces if possible, and otherwise proxies.
func openBest(ids []string, seed uint64) (Network, string, error) {
	best, err := openNamespaces(ids, seed)
	if err == nil {
		return best, "namespaces: one per node, connected by a packet switch", nil
	}
	if !errors.Is(err, ErrUnavailable) {
		return nil, "", err
	}
	second, problem := openProxies(ids, seed)
	return second, fmt.Sprintf("proxies, because namespaces are unavailable: %v", err), problem
}
