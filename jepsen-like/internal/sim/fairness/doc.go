// Package fairness checks that clients on all nodes get their share when they compete for keys, locks
// and jobs.
package fairness
