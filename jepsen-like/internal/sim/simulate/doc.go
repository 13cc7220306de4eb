// Package simulate performs many simulated runs, each in its own process, and shrinks those that
// fail.
//
// The runs are tests of package sim, because virtual time needs a test. [Build] compiles them
// once. Each process gets its parameters as flags and writes a swarm.Result, so a run that crashes,
// hangs or exhausts its memory fails alone. A process exits and removes its files when its parent
// closes the pipe to it, so nothing is left behind.
//
// The memory limit applies only on Linux. Deterministic runs, disk faults and clock faults need
// Linux and a Go version that package overlay supports. Without the overlay, shrinking tries each
// smaller run several times and may stop early.
package simulate
