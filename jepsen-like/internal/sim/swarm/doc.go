// Package swarm derives the parameters of a simulated run from its seed: the cluster size, limits,
// workloads and faults.
//
// This is swarm testing. Many small runs that differ find more bugs than one long run with
// everything enabled, in which no single fault gets far.
//
// A seed always yields the same [Run] from the same [Menu]. Adding a workload or a fault changes
// the menu and thus every seed's run, so [Run.Command] spells out all parameters. The process that
// performs a run writes a [Result] for its parent.
package swarm
