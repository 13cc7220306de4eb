// Package nodes runs a cluster of real cmd/node processes on this machine. Each node has its own
// data directory, log and network address and, where the machine allows it, its own disk, clocks
// and network namespace.
//
// An exit that the harness did not request is a [Crash], unless a fault of the node's disk or files
// explains it and the status is 1. See [Excuse]. The caller restarts the node.
//
// On Linux no process or disk outlives the [Cluster], even if the harness is killed, and a
// terminal's interrupt does not reach the nodes. On other systems, killing the harness leaves the
// nodes running.
package nodes
