// Package demo implements the demo command. It starts three nodes as child processes,
// runs scenarios that check the guarantees, and serves a web UI that injects faults.
package demo
