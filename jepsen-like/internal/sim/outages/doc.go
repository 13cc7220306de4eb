// Package outages stops all members, restarts them without a quorum, and checks the state that they
// serve with cluster.Config.ServeWithoutQuorum. At the end it restores volumes of different ages.
//
// The kind outages restarts members that have ServeWithoutQuorum. This kind runs only if -kind names it. All members
// append to one list. The harness then isolates each of them, gives the leader a write that it cannot commit, and
// restarts each member once or twice, after a clean stop or a power cut. In half of the outages, another leader then
// overwrites the uncommitted write.
//
//	go -C jepsen-like run . simulate -kind outages -seeds 1-50
//
// The harness requires the following:
//
//   - An isolated member serves all that it had applied before a clean stop, or 1.2 s before a power cut, and never
//     the uncommitted write.
//   - Its status says that it is not ready, and that it serves its stored state.
//   - When the quorum has returned, every member's list continues the lists that were served, and has no write twice.
//
// At the end, all members but the leader get older copies of their volumes, and continue without it. The former
// leader returns with up to 80 writes that the cluster has lost, usually after replaying them in isolation. It may
// stop once, but must not return them from a linearizable read, or send a write while it serves them.
package outages
