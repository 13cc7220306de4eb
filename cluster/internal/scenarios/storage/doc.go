// Package storage tests data directories: snapshots, the log, damage, full disks, divergence and
// recovery from the loss of a quorum.
package storage
