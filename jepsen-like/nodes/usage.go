package nodes

import "example.com/gstate/jepsen-like/history"

// Usage returns the resource usage of the node's process. It is zero if the node is stopped or the
// system does not report it.
func (c *Cluster) Usage(id string) history.Usage {
	pid, start := 0, 0
	c.read(id, func(n *node) {
		if n.process != nil {
			pid, start = n.process.command.Process.Pid, n.starts
		}
	})
	if pid == 0 {
		return history.Usage{}
	}
	usage := usageOf(pid)
	usage.Start = start
	return usage
}
