// Package soak looks for leaks of memory, goroutines, connections and replicated state in a cluster
// under a long load.
package soak
