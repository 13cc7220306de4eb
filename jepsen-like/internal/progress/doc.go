// Package progress checks that every member and mirror catches up under continuing writes, within a time that
// follows from the bytes and the link. Its scenarios have failing names, distant and narrow links, and machines
// that vanish. They run on simulated nodes and on real processes, through the interface [Cluster].
package progress
