// Package workload generates the clients' operations and selects the checkers for them.
// jepsen-like/README.md lists the workloads.
//
// Each write stores its own unique number, and no two workloads share an item. A workload abandons
// an item before it has so many unknown outcomes that checking it becomes expensive.
//
// To add a workload, implement [Workload] and add it to [All]. Implement [Follower] for work other
// than client operations, such as reading streams, and [Judge] if the checker needs the run's
// faults and samples.
//
// Workloads are safe for concurrent use; the random source belongs to the caller. The seed
// determines the choices but not the cluster's timing, so real runs of one seed differ.
package workload
