// Bench compares gstate with embedded etcd, dragonboat and two baselines made of
// hashicorp/raft and raft-boltdb alone: "raft" has one log entry per write, and
// "raft-packed" puts all waiting writes into one entry. It is a separate module, so
// services that embed gstate do not depend on those systems. docs/performance.md has
// the results.
//
//	go run . -rounds 5 -out results
//	go run . -systems gstate,etcd -experiments writes -writers 1,64 -rounds 3
//	go run . compare before/results.json results/results.json
//
// # Method
//
// Every system runs as three nodes on one machine, each in its own process, with fsync
// on and TCP between them. The clients run inside those processes. The figures therefore
// include no network latency, except in the experiments with a delay. The baselines are read and
// written only at the leader.
//
// Experiments run one at a time. Each round measures the systems in turn, and the next
// round reverses their order. The speed of a machine varies, so the results are medians
// over the rounds, and ratios between systems. Run nothing else on the machine: on two
// cores, the clients use as much CPU as the nodes.
//
// A measurement that has an error or too few operations ends the program with status 1.
// Systems other than the first get three attempts.
//
// # Experiments
//
//	writes        acknowledged writes of 128 bytes over 10,000 keys, with 1 to 1,024 writers
//	              on all nodes, on one follower and on the leader; each write changes its item;
//	              also the CPU time of all nodes per write
//	arrivals      the same writes at random times on all nodes, at each rate of -arrivals; each is
//	              timed from its planned start
//	delay         writes by 1 and 16 writers with a round-trip time of -rtt between the nodes
//	reads         linearizable reads by 256 readers on all nodes, and local reads, over 1,000 keys
//	overwrites    writes by 64 clients that change a leaf, or every field of a flat or a nested
//	              record, with the CPU time of all nodes per write, for gstate and etcd
//	ttl           the same for existing and new leaves, with and without a TTL
//	api           the same for writes and linearizable reads through each system's network client
//	locks         handovers of one lock among 16 contenders on all nodes, for gstate and etcd
//	hot key       transactions, then updates, that increment one key, by 16 clients on all nodes, likewise
//	delayed locks, delayed hot key
//	              the same two with a round-trip time of -rtt; all four report the share of the
//	              node that completes the fewest operations
//	watch         time from a write's acknowledgement on one node to its event on another
//	fan-out       the same, until all of 1,000 watchers on the other nodes have the event
//	idle watches  writes per second with and without 100,000 watches of other keys
//	failover      longest time without an acknowledged write when the leader is killed
//	vanish        the same when the leader stops responding, and no connection is reset
//	closing       the same when the leader shuts down gracefully
//	catch-up 40ms, catch-up 150ms
//	              time until a restarted follower has applied 4,000 entries that it missed, with
//	              that round-trip time between the nodes
//	idle          CPU use of a cluster without clients
//	memory        bytes per item for -items items, the time a killed node takes to recover
//	              them, and how many of 20,000 offered writes per second succeed meanwhile
//	records       -items records of eight fields: writes per second, a node's resident memory,
//	              and the same restart under 4,000 writes per second, which every system sustains
//	nested records
//	              the same without the restart, for records that contain a struct and a slice
//	mirrors       -mirrors processes that copy -items items, for gstate and etcd: time until
//	              one is ready and until all are, elections and the members' peak memory
//	              meanwhile, idle CPU use, and time from issuing a write until all have seen it
//	fleet         -agents network clients that each watch their own records, for gstate and etcd:
//	              time and memory to start them, time from a write to its agent, time until
//	              the agents of a killed member have resumed, and elections
//	endurance     growth of heap, goroutines and files under 256 writers, and the number of
//	              Raft terms; use -time 10m
//
// # Other builds and profiles
//
// An entry NAME@EXECUTABLE of -systems runs its nodes from another build of this program.
// -places selects where the writers run. -profiles and -trace make each node write
// profiles and execution traces. README.md has examples.
//
// # Files
//
// main.go runs the rounds. fleet.go manages the processes of one system, which exit when
// their standard input closes, and proxy.go delays the traffic between them. worker.go and
// worker_*.go serve the parent's requests inside a process, and profile.go profiles it. The
// experiments are in experiment.go, arrivals.go, delay.go, workloads.go, contention.go, watch.go, failover.go,
// catchup.go, resources.go, mirrors.go and agents.go. results.go writes the output, and
// compares it with an earlier run.
package main
