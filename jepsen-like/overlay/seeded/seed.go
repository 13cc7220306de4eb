// Package seeded makes a testing/synctest bubble deterministic in binaries that are built with
// [example.com/gstate/jepsen-like/overlay.Seeded], which lists the limits.
//
// Start the process with [Environment], call [Bubble] first in the bubble, and call [Collect]
// periodically after synctest.Wait. Run only one bubble at a time, because the goroutines of
// different bubbles interleave.
package seeded

import (
	"errors"
)

// Errors of Bubble.
var (
	// ErrNotBuilt means that the binary was built without the overlay.
	ErrNotBuilt = errors.New("built without the overlay that seeds the runtime: the run may not repeat")
	// ErrEnvironment means that the process was started without the variables of Environment.
	ErrEnvironment = errors.New("started without the environment that makes a run repeatable")
)

// Environment returns the variables that the process must be started with. Automatic garbage
// collection and a second thread would both depend on real time.
func Environment() []string {
	return []string{"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1"}
}

// Bubble seeds the calling testing/synctest bubble. Call it once, before anything else in the
// bubble. After an error, the bubble continues unseeded.
func Bubble(seed uint64) error { return bubble(seed) }

// Collect collects garbage if there is much, without affecting the bubble's behavior. A seeded
// bubble must call it periodically after synctest.Wait, because automatic collection is off.
// Without the overlay it does nothing.
func Collect() { collect() }
