// Package model is a simple sequential model of the state tree. The witness checker replays a run
// on it.
//
// A [Tree] holds JSON values and the revision of the newest change at or under each. An [Effect] is
// what a request would change; computing one leaves the tree as it is, so that it can be compared
// with what really changed.
//
// The model knows only the requests of package workload, and of queries only filtered counts. A
// transaction must not touch both an item and its descendant. Package oracle models the whole API.
//
// A Tree may be read by many goroutines, or changed by one.
package model
