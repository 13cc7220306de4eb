package nodes

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// joinToken is the secret that lets nodes become members.
const joinToken = "of-a-cluster-that-is-broken-for-a-living"

// CanJoin returns an error if nodes cannot join or change their addresses.
func (c *Cluster) CanJoin() error {
	for _, n := range c.nodes {
		for id, address := range c.network.Place(n.id).Peers {
			if address != c.network.Place(id).Listen {
				return errors.New("behind proxies a node has a different address for each peer, but a joining or moving node can advertise only one")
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
// From then on it runs Config.Program.
func (c *Cluster) Join(id string) error {
	if err := c.Kill(id); err != nil {
		return err
	}
	err := c.withFiles(id, func(n *node) error {
		defer n.storage.acceptLocked()
		return errors.Join(os.RemoveAll(n.dir), os.MkdirAll(n.dir, 0o755))
	})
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
		var pairs []string
		for _, id := range slices.Sorted(maps.Keys(peers)) {
			pairs = append(pairs, id+"="+peers[id])
		}
		return []string{"--peers", strings.Join(pairs, ",")}
	}
	delete(peers, n.id)
	others := slices.Sorted(maps.Values(peers))
	return []string{"--join", strings.Join(others, ","), "--advertise", c.addressLocked(n)}
}

// mirrorToken is the secret that lets mirrors follow the members.
const mirrorToken = "of-mirrors-that-come-and-go-for-a-living"

// Mirrors returns the IDs of the mirrors. The methods that start, stop and pause nodes accept them.
func (c *Cluster) Mirrors() []string {
	var ids []string
	for _, n := range c.mirrors {
		ids = append(ids, n.id)
	}
	return ids
}

// mirrorArguments returns the command line of a mirror, and needs the lock.
func (c *Cluster) mirrorArguments(n *node) []string {
	n.known = c.memberAddressesLocked(n)
	arguments := []string{
		"run", "--mirror", "--id", n.id, "--http", c.network.Place(n.id).HTTP,
		"--join", strings.Join(n.known, ","), "--mirror-token", mirrorToken,
	}
	if !c.config.Defaults {
		arguments = append(arguments, "--heartbeat", heartbeat, "--election", election)
	}
	return arguments
}

// MirrorEnvironment returns the variables GSTATE_JOIN and GSTATE_MIRROR_TOKEN, with which a process that the
// caller starts can join as a mirror. It needs network.Plain.
func (c *Cluster) MirrorEnvironment() []string {
	var addresses []string
	for _, id := range c.IDs() {
		c.read(id, func(n *node) { addresses = append(addresses, c.addressLocked(n)) })
	}
	return []string{"GSTATE_JOIN=" + strings.Join(addresses, ","), "GSTATE_MIRROR_TOKEN=" + mirrorToken}
}

// memberAddressesLocked returns the addresses at which a mirror now reaches the members.
func (c *Cluster) memberAddressesLocked(mirror *node) (addresses []string) {
	for _, member := range c.nodes[:c.config.Count] {
		addresses = append(addresses, cmp.Or(member.moved, c.network.Place(mirror.id).Peers[member.id]))
	}
	return addresses
}

// redirectMirrors restarts the mirrors whose --join addresses are all out of date, as an operator
// without DNS would.
func (c *Cluster) redirectMirrors() error {
	var problems []error
	for _, n := range c.mirrors {
		c.mu.Lock()
		current := c.memberAddressesLocked(n)
		lost := n.process != nil && !slices.ContainsFunc(n.known, func(address string) bool { return slices.Contains(current, address) })
		c.mu.Unlock()
		if lost {
			problems = append(problems, c.Kill(n.id), c.Start(n.id))
		}
	}
	return errors.Join(problems...)
}

// CanUpgrade returns an error if there is no older release.
func (c *Cluster) CanUpgrade() error {
	if c.config.Former == "" {
		return errors.New("needs the binary of an older release (-other or -other-commit)")
	}
	return nil
}

// Upgraded reports whether a node's next start uses Config.Program and not Config.Former.
func (c *Cluster) Upgraded(id string) (upgraded bool) {
	c.read(id, func(n *node) { upgraded = n.upgraded })
	return upgraded
}

// Install selects the binary for a node's next start: Config.Program if upgraded is set, and
// otherwise Config.Former. Once all nodes have been upgraded at the same time, the older release
// may refuse to run; the node is then upgraded and restarted, as an operator would do. A node that
// did not stop cleanly is not downgraded, because the older release may reject its journal.
func (c *Cluster) Install(id string, upgraded bool) error {
	crashed := c.withFiles(id, func(n *node) error {
		_, err := os.Stat(filepath.Join(n.dir, "raft.journal")) // a clean stop removes it
		return err
	}) == nil
	return c.with(id, func(n *node) error {
		if err := c.CanUpgrade(); err != nil {
			return err
		}
		c.installLocked(n, upgraded || n.joins || n.upgraded && crashed)
		return nil
	})
}

func (c *Cluster) installLocked(n *node, upgraded bool) {
	n.upgraded = upgraded
	c.mu.allUpgraded = c.mu.allUpgraded || !slices.ContainsFunc(c.nodes, func(n *node) bool { return !n.upgraded })
}

// isOutdated reports whether the process exited with an error because its release is too old for
// the cluster.
func (p *process) isOutdated() bool {
	return p.outdated && !p.killed && !p.asked && p.command.ProcessState.ExitCode() == errorStatus
}
