package nodeflags

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"example.com/gstate/cluster"
)

// OnLoopback gives an address such as :7001 the loopback host, and reports whether it had no host.
func OnLoopback(address *string) bool {
	text := WithColon(*address)
	if !strings.HasPrefix(text, ":") {
		return false
	}
	*address = "127.0.0.1" + text
	return true
}

// defaultHosts completes addresses such as :7001 with the loopback host, where that is the only
// possible meaning. Other listen addresses without a host mean all interfaces. It fails if a
// member's address has no host although another member is remote and could not dial loopback.
func (c *Node) defaultHosts() error {
	var hostless, remote string
	for i := range c.Config.Join {
		OnLoopback(&c.Config.Join[i])
		if !isLoopback(c.Config.Join[i]) {
			remote = c.Config.Join[i]
		}
	}
	member := func(label string, address *string) {
		if given := *address; OnLoopback(address) {
			hostless = label + given
		} else if given != "" && !isLoopback(given) {
			remote = given
		}
	}
	member(c.spelling().Name("advertise")+" ", &c.Config.Advertise)
	for i, peer := range c.Config.Peers {
		member(c.spelling().Name("peers")+" "+peer.ID+"=", &c.Config.Peers[i].Address)
	}
	if hostless != "" && remote != "" {
		return fmt.Errorf("%s has no host, and the member at %s cannot dial loopback: write host:port", hostless, remote)
	}
	return nil
}

// joinUnlessListed makes a node that is not in --peers join through them, so that all nodes can
// share their settings, as the pods of a StatefulSet must. The node needs the token and an address
// of its own, which a member with a mistyped ID does not have.
func (c *Node) joinUnlessListed() {
	node := &c.Config
	listed := slices.ContainsFunc(node.Peers, func(p cluster.Peer) bool { return p.ID == node.ID || p.Address == node.Advertise })
	if listed || c.joins() || node.Advertise == "" || node.JoinToken == "" || node.Dev || node.Mirror {
		return
	}
	for _, peer := range node.Peers {
		node.Join = append(node.Join, peer.Address)
	}
	node.Peers = nil
}

// isLoopback reports whether the host of address is localhost or a loopback IP address.
func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
