// Package recipes holds the workloads of package recipe. Their instances stall, fail and stop at
// random moments, and must make progress once the faults are over.
package recipes
