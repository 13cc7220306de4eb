package network

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"

	"example.com/gstate/jepsen-like/nemesis"
)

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

// Place implements Network.
func (p *plain) Place(id string) Place { return p.places[id] }

// Elsewhere implements Network.
func (p *plain) Elsewhere(string) (string, error) {
	free, err := freeAddresses(1)
	if err != nil {
		return "", err
	}
	return free[0], nil
}

// Enter implements Network. All processes share the loopback interface.
func (p *plain) Enter(_ string, start func() error) error { return start() }

// Dial implements Network.
func (p *plain) Dial(dial Dial) Dial { return dial }

// Close implements Network.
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
