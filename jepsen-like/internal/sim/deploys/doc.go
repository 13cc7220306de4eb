// Package deploys restarts members gracefully after so many writes that they take a snapshot as they stop,
// and cuts the power during some of those snapshots.
package deploys
