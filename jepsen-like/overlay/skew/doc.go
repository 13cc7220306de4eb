// Package skew shifts the clocks of a running process through a shared memory-mapped file, or those
// of some goroutines of this process. The process must be built with overlay.Clocks or
// overlay.LocalClocks. A change is atomic, and visible at the next read.
//
// Clocks in files need Linux. Running timers, time.Sleep and connection deadlines are not affected.
// A local clock that is created in a testing/synctest bubble must be used only in that bubble.
package skew
