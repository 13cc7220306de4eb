// Package deploys restarts members gracefully after so many writes that they take a snapshot as they stop,
// and cuts the power during some of those snapshots.
//
// The kind deploys writes until a snapshot at shutdown pays, and then restarts the members
// gracefully, one at a time or all together. In two of its four rounds, each disk loses power within 30 ms after its
// snapshot has begun. This kind runs only if -kind names it.
//
//	go -C jepsen-like run . simulate -kind deploys -seeds 1-20
//
// After each round, every member has all acknowledged writes, and resumes a watch from the beginning of the run. A
// run is inconclusive unless it has both a complete snapshot and an interrupted stop.
package deploys
