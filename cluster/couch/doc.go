// Package couch serves the state tree over a subset of the CouchDB protocol: the
// part used by the original GState's CouchDB adapter, by client libraries such as
// nano, and by PouchDB replication. JavaScript and Go services can then share one
// state, and offline devices can sync with it.
//
//	err := http.ListenAndServe("127.0.0.1:5984", couch.Handler(node, couch.Config{Authorize: policy.Local}))
//
// Each child of [Config.Root] is a database. A document's ID is its dotted path in
// the database, so this request writes the item gstate.items.17:
//
//	curl -X PUT -d '{"v": {"text": "aa"}}' http://127.0.0.1:5984/gstate/items.17
//
// An update with a stale _rev fails with status 409 on any node. Reads are served
// from the local replica and can be stale. Views, Mango queries, attachments and
// conflicting revisions are not supported.
//
// Without [Config.Authorize], every request gets status 401.
//
// http.Server.Shutdown waits for open changes feeds. Give this handler's requests a
// context of their own, and cancel it when the shutdown begins. Close the node after
// the server.
//
// See docs/couchdb.md for the endpoints, the data mapping and the differences from
// CouchDB.
//
// # Guarantees
//
//   - An update with a stale _rev gets status 409. The cluster decides that at apply time, whatever
//     the contacted node has seen. Test: TestStaleRevisionIsRejectedByTheCluster.
//   - The changes feed reports each document that was written, or deleted through this API, in the
//     order of last change. It can be resumed on any node. Test: TestEndpoints.
//   - A change that a replicating client, such as PouchDB, has based on an outdated revision never
//     replaces an acknowledged document. It can replace a deleted one. Test: TestEndpoints.
//   - An acknowledged document stays readable and replicates, whatever its ID. Test:
//     TestAcknowledgedDocumentStaysReadable.
//   - When a replicating client resolves a conflict, the cluster adopts that resolution, whatever
//     the order of the revisions in its push. Test: TestResolutionHoldsInAnyOrder.
//   - In a replicated database, a restore, revert or import does not put other content under a revision
//     that devices hold, and an unchanged document keeps its revision. Test:
//     TestDeviceReceivesAServicesChangeThatIsWrittenAgain.
//   - In any database, a _rev that a client's write returned and a service's change made stale stays
//     stale after a restore, revert or import. Test: TestStaleRevisionGetsAConflictAfterARestoreWithoutAFeed.
//   - A device cannot bring back a revision that the cluster has deleted, unless it has missed more than
//     100 revisions, or a restore has undone the deletion. Test: TestDevicesAgreeWithTheClusterAfterAnyWrites.
//   - A document that cannot be stored does not stop a replication. Test:
//     TestReplicatorSkipsWhatCannotBeStored.
//   - A request that has waited is authorized again. Test:
//     TestRequestThatWaitsForALaggingNodeIsAuthorizedAgain.
//   - A feed of a revoked caller ends before its next change or heartbeat. Test:
//     TestFeedOfARevokedCallerEnds.
package couch
