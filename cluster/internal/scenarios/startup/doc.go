// Package startup tests how nodes start and stop: bootstrap, cluster identity, lost and copied disks,
// restarts and shutdown.
package startup
