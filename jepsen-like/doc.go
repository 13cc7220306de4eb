// Command jepsen-like is gstate's fault-injection harness. It runs a cluster on one machine,
// injects faults while clients read and write, and checks the recorded history against gstate's
// guarantees. It compiles the code that it tests, so run it inside the repository:
//
//	go -C jepsen-like run . -time 60s -seed 1 -nemesis all
//	go -C jepsen-like run . simulate -seeds 1-12 -virtual 20s
//
// The flag -help lists the commands and exit statuses, and jepsen-like/README.md is the manual.
//
// # Packages
//
//	internal/check     records a history, and checks it against rules and models
//	internal/load      generates operations and sends them over HTTP
//	internal/faults    defines and schedules faults of nodes, networks, disks and hosts
//	internal/run       runs one test on a cluster, and writes its verdict and report
//	internal/sim       simulates a cluster and its scenarios, and draws and shrinks such runs
//	internal/overload  sends expensive requests, and fills the run queues of real processes
//	internal/mutants   injects bugs to test the harness itself
//	sim                holds the tests that perform the simulated runs
//	overlay            patches the standard library for one build; patched programs import its subpackages
//
// Only the simulator and the two packages named instance import the library, and package table of runqueue
// its certificates. The others know a node only through its HTTP API and its process. The harness is a module of its own,
// so that neither a service nor the library's tests compile it.
package main
