// Command jepsen-like is gstate's fault-injection harness. It runs a cluster on
// one machine, injects faults while clients read and write, and checks the
// recorded history against gstate's guarantees.
//
// Usage:
//
//	jepsen-like [flags]            run a cluster of real processes under faults
//	jepsen-like simulate [flags]   run simulated clusters in virtual time
//	jepsen-like check DIR...       check kept runs again and rewrite their reports
//	jepsen-like mutants [flags]    inject known bugs and check that they are found
//	jepsen-like mutate [flags]     inject random one-line bugs and report which are found
//	jepsen-like coverage [flags]   measure the library's coverage under the simulation
//
// The command compiles the code that it tests, so run it inside the repository:
//
//	go run ./jepsen-like -time 60s -seed 1 -nemesis all
//	go run ./jepsen-like -time 12s -period 1s -seed 3 -nemesis upgrade -other-commit 98feba3
//	go run ./jepsen-like simulate -seeds 1-12 -virtual 20s
//
// docs/harness.md describes the faults, workloads, checkers, reports and
// requirements.
//
// # Exit status
//
//	0  pass
//	1  violation: the cluster violated a guarantee
//	2  void: nothing failed, but the run tested too little
//	3  broken: the harness failed or was interrupted, or a flag is invalid
//
// # Packages
//
//	harness                   runs one test and produces the verdict
//	workload, client          generate operations and send them over HTTP
//	history                   records operations and faults
//	checker, model, cycles    check a history
//	report                    writes the HTML report and the summary
//	nemesis                   defines and schedules faults
//	nodes, network, disk      run real processes with their networks and disks
//	sim, simulate, swarm      define, run and shrink simulations
//	overlay                   patches the standard library for one build
//	mutants, mutation, fake   inject bugs to test the harness itself
//
// Only package sim imports the library. The others know a node through its HTTP
// API and its process alone.
package main
