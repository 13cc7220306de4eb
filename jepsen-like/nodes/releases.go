package nodes

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// Errors of clusters by the programs that they have.
var (
	errOneProgram = errors.New("needs the binary of an older release (-other or -other-commit)")
	errItsClocks  = errors.New("the binary of the older release does not support clock faults")
)

// CanUpgrade returns nil, or why all nodes run one program.
func (c *Cluster) CanUpgrade() error {
	if c.config.Former == "" {
		return errOneProgram
	}
	return nil
}

// Upgraded reports whether a node runs Config.Program, from its next start on at the
// latest, and not the former one.
func (c *Cluster) Upgraded(id string) bool {
	upgraded := false
	err := c.with(id, func(n *node) error {
		upgraded = n.upgraded
		return nil
	})
	return upgraded && err == nil
}

// Install says which program a node runs from its next start on: Config.Program, or the
// former one. Once all were to run the newer one, the former may refuse to go on in
// this cluster: the node is given the newer one then, and started, as an operator does.
// A node that did not stop cleanly keeps the newer one too, because the former may refuse its journal.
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
		err = c.inFolders(func() error {
			_, err := os.Stat(filepath.Join(n.dir, "raft.journal"))
			return err
		})
	}
	return err == nil
}

func (c *Cluster) installLocked(n *node, upgraded bool) {
	n.upgraded = upgraded
	c.mu.risen = c.mu.risen || !slices.ContainsFunc(c.nodes, func(n *node) bool { return !n.upgraded })
}

// program returns the path of what the node runs.
func (c *Cluster) program(n *node) string {
	if n.upgraded {
		return c.config.Program.Path
	}
	return c.config.Former
}

// isOutdated reports whether the process has ended by itself, with a reason, since its
// release is too old for what the others have written meanwhile.
func (p *process) isOutdated() bool {
	return p.outdated && !p.killed && !p.asked && p.command.ProcessState.ExitCode() == refused
}
