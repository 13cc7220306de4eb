// Package cluster gives every instance of a service the same state tree,
// replicated by Raft inside the service itself. It covers what services use etcd
// for (configuration, discovery, leases, coordination) without a separate server.
//
// Each instance opens a [Node] with the same initial members, and its own ID and
// data directory:
//
//	node, err := cluster.Open(ctx, cluster.Config{ID: "a", Dir: "data", Peers: peers})
//	if err != nil {
//		return err
//	}
//	defer node.Close()
//
//	users := cluster.NewMap[User](node, tree.Path{"users"})
//	if _, err := users.Put(ctx, "anna", User{Name: "Anna", Age: 41}); err != nil {
//		return err
//	}
//	anna, err := users.Get("anna") // a local read; anna.Value is a User
//
// For development and tests, Config{Dev: true} alone opens a single node in memory.
// A production service usually starts with [example.com/gstate/cluster/service],
// which configures and opens the node, serves the health probes and shuts down
// gracefully.
//
// The whole state is in memory on every member, as an immutable [tree.Tree]. Each
// write that changes it creates the next revision.
//
// # Typed data
//
//   - A [Ref] reads and writes one Go value, and a [Map] a collection of them by key.
//   - [Map.Find] filters, orders and pages the records of a Map, and [Map.AddIndex]
//     speeds up such searches. [Map.WatchWhere] watches the records that pass a filter.
//   - A [Group] searches and watches the records of several parents as one collection,
//     such as the apps of all tenants.
//   - A [Setting] is a configuration value with a default, which operators can change
//     while the service runs.
//
// # Writes
//
// Any node accepts writes. A write returns after a quorum has synced it to disk
// and the local node has applied it. It is applied at most once, even across
// leader changes.
//
//   - [Node.Put] creates or overwrites an item, and [Node.Set] merges into an
//     object.
//   - A [Condition] such as [Unmodified] or [Equals] makes a write a
//     compare-and-swap. [Ref.Update] runs the retry loop for you.
//   - [Node.Apply] applies several operations atomically, [Node.Decide] adds an
//     else branch, and [Node.Transact] runs a function as a strictly serializable
//     transaction.
//   - [Expire] gives an item a lease (TTL), [Ephemeral] ties it to the node's
//     session, and [KeepWhile] ties it to another item.
//   - [Node.SetQuota] and [Node.SetSettings] limit the size of the state and of
//     writes.
//
// # Reads and watches
//
//   - [Node.Tree] is local and never blocks, but may be stale.
//   - After [Open], a node must catch up once, which needs a quorum. Until then,
//     local reads wait or fail with [ErrNotReady], except Tree; see [Node.ReadLocal].
//     With [Config].ServeWithoutQuorum, a restarted member serves its stored state instead.
//   - [Node.Read] is linearizable on any node.
//   - [Node.ReadAt] waits for a revision, and [Node.ReadWithin] bounds staleness.
//   - [Node.Watch] yields the result of a query whenever it changes. [View] and
//     [Node.AddIndex] maintain derived data incrementally.
//   - [Node.TreeAt] reads a past revision and [Node.History] lists changes, by default
//     those of the last day.
//
// # Membership and operations
//
// The nodes in [Config].Peers bootstrap the cluster once all of them are running; see
// [Init] for the exceptions. Later nodes use Config.Join
// and start as non-voters; the leader promotes them while voters are missing. A
// quorum is a majority of the voters: three voters tolerate one failure, five
// tolerate two. See [Node.Members], [Node.RemoveMember], [Node.Status],
// [Node.Backup], and [Recover] for a permanently lost quorum.
//
// An instance that comes and goes should be a mirror (see [Config].Mirror): it has the
// whole state and API, but no disk and no vote.
//
// By default members connect in plaintext, and only within one machine. Set
// Config.Network to a [transport.TLS] to connect machines. A Node does not
// authorize callers in its own process; see [Transaction.Access].
//
// # Errors
//
// Test errors with [errors.Is] against the variables of this package. After a
// write fails with [ErrOutcomeUnknown] it may have been applied, and
// [Node.Outcome] resolves it. After any other error it was not applied.
//
// Writes, reads, watches and membership changes return an [*Error], which names
// the operation and the path. Errors from the caller's own code, such as the
// function given to Node.Transact or the writer given to Node.Backup, are not
// wrapped in one.
//
// # Other packages
//
//   - [example.com/gstate/tree] has paths, values and queries.
//   - [example.com/gstate/cluster/service] has the configuration from the environment,
//     probes and a graceful shutdown. Its subpackage full adds S3, encrypted backups and raft-wal.
//   - [example.com/gstate/cluster/recipe] has locks, elections, jobs, schedules and reconcilers.
//   - [example.com/gstate/cluster/clustertest] runs clusters in virtual time, for your tests.
//   - [example.com/gstate/cluster/web] serves the HTTP API, and its subpackage client is the Go client.
//   - [example.com/gstate/cluster/couch] serves the CouchDB-compatible API.
//   - [example.com/gstate/transport] and its subpackage certs provide mutual TLS between nodes.
//   - [example.com/gstate/cluster/backup] has the stores of backups.
//   - [example.com/gstate/cluster/wal] is an alternative log store.
//   - The module example.com/gstate/cluster/telemetry has adapters for Prometheus and OpenTelemetry.
//
// The module in jepsen-like is gstate's own test harness, which a service does not need.
// The manual is in the docs directory of the repository.
//
// # Guarantees of Raft and storage
//
// The page docs/guarantees.md has the other guarantees of a cluster.
//
//   - Raft guards. A failed fsync is final, a leader with a hung disk is replaced, a member whose
//     log conflicts with a snapshot catches up, and a stuck leadership transfer does not block
//     shutdown. The page docs/internals/raft-guards.md lists all guards. Test:
//     TestStorageErrorIsSticky.
//   - The log's journal. After a crash at any point, the log has every acknowledged entry and no
//     deleted entry. A flipped bit in acknowledged entries is reported, even in the last commit.
//     Test: TestCrashAtAnyPointKeepsTheLog.
package cluster
