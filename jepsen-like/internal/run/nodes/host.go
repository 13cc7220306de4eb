package nodes

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/host"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

var errNoPipes = errors.New("the nodes do not log to pipes")

func (c *Cluster) makePipes() (err error) {
	if !c.config.PipeLogs || host.Supported() != nil {
		return nil
	}
	for _, n := range c.nodes {
		if n.pipe, err = host.NewLogPipe(n.log); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) closePipes() (err error) {
	for _, n := range c.nodes {
		if n.pipe != nil {
			err = errors.Join(err, n.pipe.Close())
		}
	}
	return err
}

// CanBreakHosts returns an error if this system lacks the means for SetLog and DenyDescriptors.
func (c *Cluster) CanBreakHosts() error { return host.Supported() }

// SetLog sets the state of the reader of a node's output. It needs Config.PipeLogs.
func (c *Cluster) SetLog(id string, reader nemesis.LogReader) error {
	return c.with(id, func(n *node) error {
		switch {
		case n.pipe == nil:
			return errNoPipes
		case reader == nemesis.Stalled:
			return n.pipe.Stall()
		case reader == nemesis.Exited:
			return n.pipe.Break()
		}
		return n.pipe.Resume()
	})
}

// DenyDescriptors sets whether the node's process is refused new file descriptors. It ignores a stopped node, and
// one that does not finish its start soon, because a start without descriptors rightly fails.
func (c *Cluster) DenyDescriptors(id string, deny bool) error {
	if deny && !c.responds(id) {
		return nil
	}
	return c.with(id, func(n *node) error {
		if n.process == nil {
			return nil
		}
		return ignoreEnded(host.DenyDescriptors(n.process.command.Process.Pid, deny))
	})
}

// responds reports whether a node has opened its data directory, or does so within two seconds.
func (c *Cluster) responds(id string) bool {
	n, err := c.node(id)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	responded, _ := c.awaitResponse(ctx, n)
	return responded
}
