package nodes

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// Errors that depend on whether there is an older release.
var (
	errNoOlderRelease     = errors.New("needs the binary of an older release (-other or -other-commit)")
	errOlderReleaseClocks = errors.New("the binary of the older release does not support clock faults")
)

// CanUpgrade returns an error if there is no older release.
func (c *Cluster) CanUpgrade() error {
	if c.config.Former == "" {
		return errNoOlderRelease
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
	crashed := c.hasJournal(id)
	return c.with(id, func(n *node) error {
		if err := c.CanUpgrade(); err != nil {
			return err
		}
		c.installLocked(n, upgraded || n.joins || n.upgraded && crashed)
		return nil
	})
}

// hasJournal reports whether a node's directory has the file that a clean stop removes.
func (c *Cluster) hasJournal(id string) bool {
	n, err := c.node(id)
	if err == nil {
		err = c.inMounts(func() error {
			_, err := os.Stat(filepath.Join(n.dir, "raft.journal"))
			return err
		})
	}
	return err == nil
}

func (c *Cluster) installLocked(n *node, upgraded bool) {
	n.upgraded = upgraded
	c.mu.allUpgraded = c.mu.allUpgraded || !slices.ContainsFunc(c.nodes, func(n *node) bool { return !n.upgraded })
}

// program returns the path of the node's binary.
func (c *Cluster) program(n *node) string {
	if n.upgraded {
		return c.config.Program.Path
	}
	return c.config.Former
}

// isOutdated reports whether the process exited with an error because its release is too old for
// the cluster.
func (p *process) isOutdated() bool {
	return p.outdated && !p.killed && !p.asked && p.command.ProcessState.ExitCode() == errorStatus
}
