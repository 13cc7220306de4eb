// Package sim runs gstate clusters in virtual time, injects faults while clients
// work, and checks what the clients observed. It contains only tests, and is the
// only package of the harness that imports the library.
//
// docs/harness.md describes the simulate command, which runs these tests with many
// seeds. docs/guarantees.md lists what each test shows.
//
//	go test ./jepsen-like/sim -run Transactions -seeds 200 # seeds 1 to 200
//	go test ./jepsen-like/sim -run Registers -seeds 1 -first 7 -log
//	go test ./jepsen-like/sim -run Simulate -seeds 1 -first 7 -virtual 1m -v
//	SLOW_TESTS=1 go test ./jepsen-like/sim -run Soak -soak 10h -v -timeout 1h
//
// A failing test prints its seed, the command that reruns it, the faults and the
// violation. A run that completes too few operations fails, because it shows
// nothing. Seeds run in parallel and share no state.
//
// # Runs against the Go API
//
// A run has three or five nodes in one testing/synctest bubble, connected by
// transport/memnet with a different latency on each link. Three clients per node
// send operations to any node, with short and long timeouts.
//
// The nemesis isolates nodes, cuts links in one direction, holds responses, resets
// connections, adds latency, hides from a leader that it was deposed, and stops
// one node or all. Half of the faults target the leader. Three seeds in four take
// a snapshot every five entries and keep one trailing entry. Raft's leader lease
// is as long as possible, because no guarantee may depend on it. At the end the
// run heals all faults and reads the state back.
//
// The workloads and their checks:
//
//	lists      Transactions of 1 to 5 appends and reads on 10 lists. Package cycles
//	           checks them, including failed and indeterminate ones.
//	registers  Writes, conditional writes and reads of single values. Porcupine
//	           checks each register; an indeterminate write never returns.
//	counter    Increments of one number. Each leaves a unique mark, which shows how
//	           often it was applied.
//	bookings   Transactions that insert a child only if there are few enough, or
//	           delete one. The number of children must never exceed the limit.
//	leases     Leases are granted, renewed, cleared, deleted and replaced. An item
//	           must not expire before its invocation plus the TTL, or much after its
//	           response plus the TTL.
//	locks      Holders of a recipe.Mutex. Some outlast their lease, and some stall
//	           until another client has the lock, then write. The stored writes
//	           are checked.
//	watches    All kinds of writes, and watches of eight queries that resume on one
//	           node after another. The events are compared with a replay of the log
//	           that evaluates each query at every revision. The nodes store no
//	           history, so resets are frequent.
//	history    The same on nodes that store their history. Eight more watches stay away
//	           for -absence revisions, and clients call Node.TreeAt and Node.History.
//	           A reset is a violation unless a member was unreachable for long enough.
//
// A run with mirrors gives every client a mirror as its home node. The mirrors are
// restarted and cut off throughout, beside the faults of the members.
//
// To test these checks, other tests wrap the node in a faulty implementation and
// require a violation. Two bugs are too rare for these runs and are covered in
// cluster and cluster/recipe: a lease that starts at the first tick and so expires
// a fraction of a millisecond early, and a lock holder that counts its lease from
// the response.
//
// # Raft's invariants
//
// In every run but the soak test, package raftcheck observes each member's log, role
// and commit index. It checks that a term has at most one leader, that logs match,
// that a committed entry never changes, and that a leader has every committed entry.
//
// # Service runs
//
// TestSimulate runs whatever package swarm draws for a seed: one of the workloads
// above, or the kind "service". A service run uses package harness with all its
// workloads, checkers and faults, and the nodes serve the real HTTP handler inside
// the bubble. A killed node resets its connections, a paused node leaves them
// open, and a lost packet arrives late, as with TCP. A run that records too many
// events in one virtual instant is a livelock, and ends its process.
//
// # The soak test
//
// The soak test loads a cluster that has production timeouts. Every minute it
// changes the leader (by crash, transfer and isolation in turn) and restarts two
// other nodes. After each tenth of the time it pauses until all leases have
// expired, requires that the log stops growing, and measures resources. It fails if
//
//   - there are more sessions than were opened or than the table holds, more than
//     four stored responses per session, or any lease;
//   - the peak of the second half exceeds that of the first by more than 4
//     goroutines or connections, by any item, or by more than 3% of the heap plus
//     1 KiB per new session (on three nodes);
//   - a leased item or a lock's queue entry remains, or a write was applied more
//     or less often than acknowledged;
//   - the session of a departed node remains after two more idle days.
//
// A run of 10 virtual hours fills the table of 1,024 sessions; the default does
// not. The test measures the whole process, so it must not run beside other tests.
//
// # Determinism
//
// Under plain go test, the seed decides the faults, operations, timeouts and
// latencies, but not goroutine scheduling or the library's own randomness. Use
// -count to repeat a seed that failed. A binary built with
// [example.com/gstate/jepsen-like/overlay.Seeded] and started with its environment
// and -test.parallel 1 is fully deterministic, except under the no-shows fault.
//
// # Limits
//
// Storage is in memory and loses nothing in a crash. The exception is service runs
// built with [example.com/gstate/jepsen-like/overlay.Disks]: most of them use real
// stores, where every kill is a power cut and all disk and file faults apply.
//
// All nodes share one clock, except in service runs built with
// [example.com/gstate/jepsen-like/overlay.LocalClocks]. A change of rate there
// affects new timers, but not running timers, disks or the network. A fault that a
// binary does not support is left out.
//
// A register is replaced after 180 operations or 5 indeterminate writes, because
// the search for a linearization is exponential. A search that takes more than
// 30 s fails the run. Run checkers outside the bubble: inside, virtual time does
// not advance during the search.
//
// No value is written to a register twice, so Unmodified and Equals are equivalent
// there. A workload that repeats values needs another model.
//
// During faults the bound on late expiry is loose, because any time without a fast
// write counts as time without a leader. The bound is tight for leases granted
// after healing, and in the test of single leader changes.
package sim
