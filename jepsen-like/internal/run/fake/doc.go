// Package fake is an in-memory cluster with optional bugs, for the harness's own tests. A run on it
// must pass without a bug, and must detect each [Bug] within a few seconds.
//
// All nodes share one tree, so nothing is replicated. Only the failures are realistic: a killed
// node refuses connections and loses responses in flight, a paused node blocks its callers, and
// writes are rejected during an election.
//
// A [Cluster] is an http.RoundTripper that opens no socket, so a whole run fits in a
// testing/synctest bubble. It supports only the queries and transactions of package workload, and
// retains every change, so a watch is never too slow.
package fake
