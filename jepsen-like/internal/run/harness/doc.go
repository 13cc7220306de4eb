// Package harness runs one test: it bootstraps a cluster, injects faults under load, heals them,
// waits for the nodes to converge, reads their trees, restores a backup, and checks the history.
// jepsen-like/README.md describes each step.
//
// A [Harness] reaches its nodes only through a [Cluster], an http.RoundTripper and the faults that
// it is given. The same code therefore runs real processes and simulated nodes in virtual time.
//
// A [Record] is everything that a run leaves behind, and can be saved and checked again later. A
// workload's checker must therefore use only the calls and the dumps, not the workload's own state.
// The history and each node's change feed are kept in memory, at about 1,600 events per second.
package harness
