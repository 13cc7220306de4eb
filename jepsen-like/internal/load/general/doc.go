// Package general is the workload that draws from the whole HTTP API, and the checker that compares
// every response with the model in package oracle.
//
// Each client runs a sequence of episodes. An episode owns a new subtree under [Key], so the model
// knows its exact state at every revision. It sends writes, reads, watches and invalid requests to
// all nodes, and finally lists and deletes the subtree. If /v1/outcome cannot resolve an
// indeterminate write, the episode ends, and nothing after its last known revision is checked.
//
// [Workload.Run] records each request and response as a [Step], which is all that [Check] needs.
//
// The leases workload, not this one, covers expiry times and ephemeral items. This workload lowers
// the cluster's limits on keys, depth, values and operations, also for the other workloads.
package general
