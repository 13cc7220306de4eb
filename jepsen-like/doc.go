// Command jepsen-like is gstate's fault-injection harness. It runs a cluster on one machine,
// injects faults while clients read and write, and checks the recorded history against gstate's
// guarantees. It compiles the code that it tests, so run it inside the repository:
//
//	go run ./jepsen-like -time 60s -seed 1 -nemesis all
//	go run ./jepsen-like simulate -seeds 1-12 -virtual 20s
//
// The flag -help lists the commands and exit statuses, and docs/internals/harness.md is the manual.
//
// # Packages
//
//	harness                 runs one test and produces the verdict
//	workload, client        generate operations and send them over HTTP
//	general, oracle         test the whole API against a model
//	history                 records operations and faults
//	checker, model, cycles  check a history
//	report                  writes the HTML report and the summary
//	nemesis                 defines and schedules faults
//	nodes, network, disk    run real processes with their networks and disks
//	internal/sim/...        simulate a cluster and its scenarios
//	sim, simulate, swarm    drive, draw and shrink simulations
//	overlay                 patches the standard library for one build
//	overload                sends expensive requests
//	internal/runqueue/...   fill the run queues of real processes
//	mutants, mutation, fake inject bugs to test the harness itself
//
// Only the simulator and the two packages named instance import the library, and internal/runqueue/table
// its certificates. The others know a node only through its HTTP API and its process.
package main
