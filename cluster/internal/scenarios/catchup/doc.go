// Package catchup tests how a member catches up, on a grid of bandwidths, queues, distances, disks and entry sizes.
package catchup
