package nodes

import (
	"errors"
	"os"
	"path/filepath"

	"example.com/gstate/jepsen-like/overlay/skew"
)

// makeClocks gives each node an adjustable clock, if the binary and the machine support it.
func (c *Cluster) makeClocks() error {
	c.noClocks = c.config.Program.NoClocks
	if c.noClocks == nil && c.CanUpgrade() == nil {
		c.noClocks = errors.New("the binary of the older release does not support clock faults")
	}
	if c.noClocks != nil {
		return nil
	}
	for _, n := range c.nodes {
		var err error
		if n.clock, err = skew.Create(n.clockFile()); err != nil {
			c.noClocks = err
			break
		}
	}
	if errors.Is(c.noClocks, skew.ErrUnsupported) {
		return nil
	}
	return c.noClocks
}

// clockFile returns the path of the node's clock file, which is not on the node's disk.
func (n *node) clockFile() string {
	return filepath.Join(filepath.Dir(n.log), n.id+".clock")
}

// clockVariables returns the environment variables that point a node to its clock.
func (n *node) clockVariables() []string {
	if n.zone != nil {
		return n.zone.clockVariables()
	}
	if n.clock == nil {
		return nil
	}
	return []string{skew.Variable + "=" + n.clockFile()}
}

// CanShift returns an error if the nodes use the system's clocks.
func (c *Cluster) CanShift() error { return c.noClocks }

// SetClock skews a node's clocks until the next call, also across restarts.
func (c *Cluster) SetClock(id string, to skew.Skew) error {
	return c.with(id, func(n *node) error {
		switch {
		case c.noClocks != nil:
			return c.noClocks
		case n.clock == nil:
			return ErrClosed
		}
		return n.clock.Set(to)
	})
}

// Looks returns how often the node has read a skewed clock. A leap or a drift skews the monotonic
// clock permanently.
func (c *Cluster) Looks(id string) (reads uint64) {
	c.read(id, func(n *node) {
		if n.clock != nil {
			reads = n.clock.Looks()
		}
	})
	return reads
}

// closeClocks removes the clocks. All processes must have exited.
func (c *Cluster) closeClocks() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var problems []error
	for _, n := range c.nodes {
		if n.clock != nil {
			problems = append(problems, n.clock.Close(), os.Remove(n.clockFile()))
			n.clock = nil
		}
	}
	return errors.Join(problems...)
}
