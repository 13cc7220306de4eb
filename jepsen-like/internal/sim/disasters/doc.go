// Package disasters checks keyed writes, locks, reverts and IDs while the cluster is lost, recovered
// and restored.
package disasters
