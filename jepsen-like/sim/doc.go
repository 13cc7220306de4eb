// Package sim holds the tests that drive the simulator, which runs gstate clusters in virtual time,
// injects faults while clients work, and checks what the clients observed. jepsen-like/README.md describes
// the simulate command, which runs TestSimulate with many seeds.
//
//	go -C jepsen-like test ./sim -run Transactions -seeds 200   # seeds 1 to 200
//	go -C jepsen-like test ./sim -run Registers -seeds 1 -first 7 -log
//	SLOW_TESTS=1 go -C jepsen-like test ./sim -run Soak -soak 10h -v -timeout 1h
//
// The simulator is in jepsen-like/internal/sim: package world is the cluster, package catalog lists
// the kinds of runs, and each family of scenarios has its own package. In a service run, package
// harness drives the nodes through their HTTP handler. The other kinds call the Go API, and check what
// no HTTP history shows: contexts of recipes, a replay of the log, and exact expiry times.
//
// Under plain go test, the seed decides the faults, operations, timeouts and latencies, but not
// goroutine scheduling, so use -count to repeat a seed. Storage is then in memory, and all nodes
// share one clock. The simulate command builds with package overlay, which lifts these limits.
package sim
