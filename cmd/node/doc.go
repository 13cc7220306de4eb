// Command node is the gstate server and its command-line client. It runs the
// nodes of a cluster, reads, writes and watches the tree over HTTP, and manages
// members, certificates, backups and data directories.
//
// To see a three-node cluster survive the loss of its leader:
//
//	go run ./cmd/node demo
//
// The program takes its name from its executable. The manual calls it gstate:
//
//	go install ./cmd/node/gstate
//	gstate run --id solo --data ./solo --peers solo=127.0.0.1:7000
//
// Then, in another terminal:
//
//	gstate set users.anna '{"name": "Anna", "age": 41}'
//	gstate get users.anna
//	gstate watch users
//
// Results go to standard output. An error is one line on standard error, and
// the exit status tells its kind. Status 7 means that the outcome of a write is
// unknown: resolve it with the outcome command, or read the item, before you
// retry.
//
// Every command has --help. In the repository, docs/cli.md describes the
// commands, exit statuses and configuration, docs/operations.md deployment and
// membership changes, and docs/runbooks.md recovery from a lost disk or a lost quorum.
//
// # Guarantees
//
//   - Exit statuses distinguish outcomes and keep their meanings. See docs/cli.md. Test:
//     TestWriteExitStatuses.
//   - Idle, stalled or slow clients cannot delay a health probe of gstate run or get it refused.
//     Near a low limit on open files, a burst beyond the port's capacity closes connections whose
//     request has not arrived yet, even a probe's. See docs/limits.md. Test:
//     TestNoClientKeepsTheHealthProbeOut.
//   - Stored text never reaches the terminal as a control character, and JSON output keeps its
//     value. Test: TestNoCommandPrintsAControlCharacter.
//   - A write is applied at most once, because after a lost response it is repeated only with an
//     idempotency key. Reads and watches fail over. --timeout covers the whole call. With --json, a
//     node's error is one JSON object on standard error. Test: TestWriteIsSentOnce.
//   - With several addresses, reads, writes and watches work while one member is partitioned.
//     Without a quorum, local reads still work and a watch fails unless it has --local. Test:
//     TestNewClientAvoidsAPartitionedNode.
//   - On Linux, "gstate lock" stops every process that its command has started. It does so when the
//     command exits, the lock is lost, or "gstate lock" or its supervisor is killed. That also
//     holds when "gstate lock" runs in a terminal, and while it is paused. Test:
//     TestWholeProcessTreeStops.
//   - "gstate watch --every" prints each change once and in order, also across a failover, or says
//     that changes may have been missed. Test: TestWatchOfEveryChangeNeitherLosesNorRepeatsOne.
//   - A backup or export file gets its name only once it is complete, verified and on disk. A
//     restore or import is never sent twice. Test: TestTruncatedBackupKeepsExistingFile.
package main
