package nodes

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
)

// joinToken is the secret that lets nodes become members.
const joinToken = "of-a-cluster-that-is-broken-for-a-living"

// errManyAddresses is the reason why nodes cannot join or move behind proxies.
var errManyAddresses = errors.New("behind proxies a node has a different address for each peer, but a joining or moving node can advertise only one")

// CanJoin returns an error if nodes cannot join or change their addresses.
func (c *Cluster) CanJoin() error {
	for _, n := range c.nodes {
		for id, address := range c.network.Place(n.id).Peers {
			if address != c.network.Place(id).Listen {
				return errManyAddresses
			}
		}
	}
	return nil
}

// Dismiss announces a node's removal from the cluster. Until Join, it may exit with status 1.
func (c *Cluster) Dismiss(id string) error {
	return c.with(id, func(n *node) error {
		n.dismissed = true
		if n.process != nil {
			n.process.excuse = NewExcuse(true, n.storage.failing.Load())
		}
		return nil
	})
}

// Spares returns the IDs of the nodes that do not run and are not members until Join.
func (c *Cluster) Spares() []string { return ids(len(c.nodes))[c.config.Count:] }

// ListSpares selects whether nodes start with a --peers list that includes the spares.
// Operators try that to grow a cluster, although the list only bootstraps one. A node
// that starts with the longer list may exit with status 1.
func (c *Cluster) ListSpares(listed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.sparesListed = listed
}

// addressLocked returns the address on which a node listens for its peers.
func (c *Cluster) addressLocked(n *node) string {
	return cmp.Or(n.moved, c.network.Place(n.id).Listen)
}

// Move changes a node's address from its next start on. Nodes that start later are given the new
// address.
func (c *Cluster) Move(id string) error {
	err := c.with(id, func(n *node) (err error) {
		n.moved, err = c.network.Elsewhere(c.addressLocked(n))
		return err
	})
	return errors.Join(err, c.redirectMirrors())
}

// Join kills a node that is not a member and restarts it with an empty data directory and --join.
// From then on it runs Config.Program, because the older release may not support joining.
func (c *Cluster) Join(id string) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	if err := c.Kill(id); err != nil {
		return err
	}
	n.storage.mu.Lock()
	err = c.inMounts(func() error { return errors.Join(os.RemoveAll(n.dir), os.MkdirAll(n.dir, 0o755)) })
	n.storage.acceptLocked()
	n.storage.mu.Unlock()
	if err != nil {
		return err
	}
	return c.with(id, func(n *node) error {
		n.dismissed, n.joins = false, true
		c.installLocked(n, true)
		return c.spawnLocked(n, false)
	})
}

// membership returns the flags with the other members' addresses, and needs the lock.
func (c *Cluster) membership(n *node) []string {
	peers := maps.Clone(c.network.Place(n.id).Peers)
	for _, mirror := range c.mirrors {
		delete(peers, mirror.id)
	}
	for _, other := range c.nodes {
		if other.spare && !c.mu.sparesListed {
			delete(peers, other.id)
		} else if other.moved != "" {
			peers[other.id] = other.moved
		}
	}
	if !n.joins || c.mu.sparesListed {
		return []string{"--peers", list(peers)}
	}
	delete(peers, n.id)
	others := slices.Sorted(maps.Values(peers))
	return []string{"--join", strings.Join(others, ","), "--advertise", c.addressLocked(n)}
}
