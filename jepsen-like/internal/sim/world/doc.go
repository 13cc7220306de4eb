// Package world simulates a gstate cluster in one testing/synctest bubble. Every scenario of the
// simulator builds on it.
//
// A [World] holds the nodes, their disks and their network, and collects findings. Package raftcheck
// checks Raft's invariants on its members. A [Fleet] adds HTTP servers, and the operations with which
// package nemesis injects faults. A [Workload] lets each [Client] call the Go API under those faults,
// and checks the results. A [Simulation] seeds the bubble, and turns the findings and the [Trace] into
// the result of a run.
package world
