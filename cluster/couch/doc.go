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
// # Documents
//
// An object is a document if it has a field _rev or v. A field v does not make it one if the object
// contains documents with a stored _rev, so writing the document john.v.doe does not turn john into a
// document. Deleting such a document leaves the item "_.container": true in its parent, for the same purpose.
//
// Clients see a link to anything outside the database as null. A write that leaves such a null in place
// keeps the link. To remove the link, omit the field or give it another value. Elements of an array that
// have such links can be moved or removed, but a write fails with status 403 if it is unclear which of them
// remain, as after an edit of one. A write also keeps a service's fields that begin with _, which clients
// do not see.
//
// A document that a client deletes with "_deleted": true keeps its other fields for replication filters,
// unless they exceed a quota or limit. The request _bulk_docs of a revoked caller is refused as a whole or,
// once one of its documents is written, completed.
//
// Local documents are deleted with their database, and writing one creates a missing database. That write
// fails if it does not fit in what is left of the database's quota. Other writes do not count the local
// documents, so a database and its local documents together can reach twice the quota.
//
// # Feeds
//
// A feed's heartbeat is at least 1 s, and its timeout at most 60 s. A feed that would wait gets status 429
// when the port is short of connections or file descriptors. A longpoll feed that finds changes is still served.
//
// A sequence includes a hash of the cluster's identity and the time of the database's last change, so the
// sequence of one row can differ between responses. If a service removes a database's item, only an open
// feed without style=all_docs reports the deletions.
//
// The first listing or feed on a node scans the database, and builds an index of about 100 bytes per
// document, plus its ID. Later pages cost time in proportion to their size.
//
// # History copies
//
// Once a database has had a feed or a replicator, _local._known.DATABASE has a copy of each document's
// revision history. A copy is two items, and takes about 55 bytes, plus the ID and 33 bytes for each revision.
// A feed writes the missing copies and tombstones before it responds, about 600 in each write. Without a
// quorum or at a limit, it waits at most 6 s, and leaves them to a later feed. A request for a document's
// revisions, as replicators send it, then writes the missing copy of that document, and fails if it cannot.
//
// If a device resolves a conflict by deleting the cluster's branch, or revives a deleted document with an
// offline edit, the cluster keeps the deletion as another leaf of the revision tree. That leaf replicates, and
// removes the old branch from the other devices too. The latest 100 such leaves of each document are stored with
// the copies. A push that adds one fails with status 507 unless all of them fit in what is left of the
// database's quota.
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
