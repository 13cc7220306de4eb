// Package seeded makes a testing/synctest bubble deterministic in binaries that are built with
// [example.com/gstate/jepsen-like/overlay.Seeded], which lists the limits.
//
// Start the process with [Environment], call [Bubble] first in the bubble, and call [Collect]
// periodically after synctest.Wait. Run only one bubble at a time, because the goroutines of
// different bubbles interleave.
package seeded
