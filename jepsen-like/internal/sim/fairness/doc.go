// Package fairness checks that clients on all nodes get their share when they compete for keys, locks
// and jobs.
//
// The kind fairness checks the progress of each client while there is no fault. This kind runs only if -kind names
// it. Round trips and log flushes take 2 ms. The run has at least one mirror and a client on every node, whatever
// -mirrors and -clients say.
//
//	go -C jepsen-like run . simulate -kind fairness -seeds 1-20 -virtual 5s
//
// The clients compete without a pause in five contests: transactions on one key, transactions on overlapping pairs of
// keys, a Mutex, an RWMutex and a Semaphore. Each contest lasts a fifth of -virtual, from 1 to 6 s, and has two
// requirements:
//
//   - Every call succeeds within 50 ms times the number of clients.
//   - No client completes more than three times as many calls as another.
//
// The contests for pairs of keys and for the RWMutex have several calls. Each runs for another second with a subset
// that the seed chooses, such as only Lock.
package fairness
