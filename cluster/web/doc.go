// Package web serves a [cluster.Node] over HTTP. Its JSON API covers reads,
// conditional writes, transactions, queries, watches (as server-sent events),
// backups, membership changes, metrics and health probes.
//
// Mount the handler in your service's own server:
//
//	api := web.Handler(node, web.Config{Authorize: policy.Local})
//	err := http.ListenAndServe("127.0.0.1:8001", api)
//
// Any HTTP client can then use the tree:
//
//	curl -X PUT -d '{"age": 41}' 'http://127.0.0.1:8001/v1/state/users/anna?merge=false'
//	curl 'http://127.0.0.1:8001/v1/state/users/anna?read=linearizable'
//	curl -N 'http://127.0.0.1:8001/v1/watch?path=users'
//
// A request can go to any node; followers forward writes to the leader. Errors are
// RFC 9457 problem documents with a stable "code" field. A write that fails with
// any code other than outcome_unknown was not applied.
//
// Without [Config.Authorize], every request but the probes gets status 401.
// Package [example.com/gstate/cluster/web/policy] provides token
// and certificate authentication, and package [example.com/gstate/cluster/web/page]
// adds a web UI. For browsers and agents that may see only some records of a collection, use [Feed].
//
// The API reference is docs/http-api.md.
//
// # The surrounding server
//
//   - [http.Server.Shutdown] waits for open watches. Give this handler's requests a context of their own, and cancel it
//     when the shutdown begins. Closing the node first or canceling the server's BaseContext would fail your own requests too.
//   - The server's WriteTimeout does not end watches, but it includes the time that other requests wait for the cluster.
//     Leave it at zero or set it above [MaxTimeout], or responses will be lost.
//   - [http.ServeMux] redirects paths with empty, "." or ".." segments before the handler can reject them. If clients
//     might send such paths, do not put a ServeMux in front of the handler.
//   - Middleware that wraps the [http.ResponseWriter] must give its wrapper an Unwrap method, and Flush if it buffers. If the
//     wrapper has neither method, as with [http.TimeoutHandler], watches fail with status 500. If it has only Flush, the
//     handler cannot set write deadlines, so only the server's own timeouts disconnect a stalled client.
//
// # Revocation
//
// [Config.Authorize] is called again while a request waits. If the caller has lost its credentials or a
// permission, a request in progress ends as follows:
//
//   - A read, including a backup, is refused unless its response has begun, or begins within 100 ms and holds no item
//     that was written after the revocation. A waiting read is refused when its wait ends, at the latest at its timeout.
//   - A write or a restore is refused and not applied, unless the node has submitted it to the cluster, or does so within
//     100 ms. A submitted write is completed, even if it waits for a leader, and the caller gets its result.
//   - A watch ends with an error event in place of its next event or keep-alive comment, so within 15 s by default. If the
//     caller has lost only the target of a link, an idle watch stays open until that target or the result changes.
//   - A feed of package couch ends before its next change or heartbeat, so within 45 s.
//   - A wait for a task is refused. The task returns to its place in the queue, and the delivery does not count.
//   - A wait for a lock is refused, and its entry leaves the queue. With an Idempotency-Key, the entry expires within 5 s
//     instead. An entry that the client has named, as the Go client and the CLI do, expires with its TTL, because the
//     client may continue with a new token.
//
// An item's TTL, its marks as ephemeral or dependent, /v1/status and /metrics describe the node's present state, which can
// be up to 100 ms newer than the return of Authorize. Status and metrics hold no values of items, but can name the paths
// of large subtrees and of recipes.
//
// # Refused requests
//
// The metric gstate_http_refused_total counts the requests that get status 401, 403, or 429 for a rate limit. A node logs
// up to 5 refusals of each status at once, and then one every 10 s. The field "suppressed" counts those that were not
// logged since the previous line. The log omits headers, keys, parameters and bodies, because any of them may be secret.
// A watch that a revocation ends is neither counted nor logged, because its response began with status 200.
//
// # Guarantees
//
//   - Any node accepts any request, except that a mirror rejects changes to the membership, the
//     voters or the leader's zones. Writes have the same semantics as the methods of cluster.Node.
//     See docs/mirrors.md. Test: TestAnyNodeTakesWritesAndLinearizableReads.
//   - Every error code other than outcome_unknown means that the write was not applied and never
//     will be. With first-since, given_up covers only that attempt, and not its repetition. Test:
//     TestARejectedWriteChangesNothing.
//   - A request that is not fully understood is rejected. Paths are not cleaned, and unknown
//     parameters and malformed conditions are not ignored. Test: TestRejectedRequests.
//   - A caller cannot exceed its permissions through links, wildcards, conditions or another
//     caller's outcome. Unauthenticated callers reach only /healthz, /healthz/node, /readyz,
//     /readyz/node and /v1/openapi.json. An endpoint that names no other permission is open only to
//     administrators. Test: TestCallerIsRejectedWithoutPermission.
//   - Reads, queries and watch events are streamed from the tree, so their memory does not grow
//     with the response. A query stops at the request's timeout. Test:
//     TestLargeResponsesAreStreamed.
//   - Every request ends by its timeout. A watch ends with its client or the node. A slow client
//     delays no other. Test: TestARequestWaitsForItsTimeoutAndNoLonger.
//   - Applying the patches of a watch with delta=true gives exactly the results that the watch
//     would have sent without that option. Test: TestPatchesOfRandomValues.
//   - A resumed watch, on any node, sends only what is new, or reports that changes may have been
//     missed. With every=true it skips no change. Test: TestWatchOfEveryChangeResumesAtAnotherNode.
//   - A caller learns nothing about data that it may not read, whether by query, watch, link,
//     condition or another caller's outcome. Test: TestConditionsAreNoOracle.
//   - Sizes of data that a caller may not read are left out of its metrics and quota errors. Test:
//     TestSizeMetricsNeedTheWholeTreeOrThePermission.
//   - Removing a token or permission takes effect at once for new requests, and before the next
//     event for watches. Test: TestChangedPolicyHoldsAtOnce.
//   - A read that has waited is authorized again before it responds, so it reveals nothing that was
//     written after a revocation. See docs/security.md. Test:
//     TestReadOfAFutureRevisionIsAuthorizedAgain.
//   - If [Config.Authorize] reads permissions from the tree, a linearizable read on a lagging node
//     is authorized again after the node has caught up. Test:
//     TestFormerOwnerDoesNotReadTheNextOwnersRecord.
//   - A write that a service's own Authorize admits is authorized again after the node has caught
//     up. Test: TestFormerOwnerCannotWriteThroughANodeThatLags.
//   - Without the permission history, a caller sees no earlier value of its paths. Test:
//     TestThePastNeedsItsOwnPermission.
//   - A write replaces a leaf above its path only if the caller may write that leaf. Test:
//     TestWriteBelowALeafNeedsPermissionOnTheLeaf.
//   - A read returns no data that was written while Authorize ran, unless the caller may still read
//     it. Test: TestDataWrittenWhileAuthorizeRunsIsWithheld.
//   - A write whose body arrives 100 ms or more after a revocation is refused. Test:
//     TestWriteWhoseBodyArrivesAfterARevocationIsRefused.
//   - A write that the node has submitted to the cluster before a revocation is completed, and its
//     result is reported. Test: TestSubmittedWriteIsReportedAfterARevocation.
//   - A caller that is revoked while it waits for another's lock does not get it. Its entry in the
//     lock's queue lasts at most for its TTL. Test: TestRevokedWaiterDoesNotGetTheLock.
//   - A worker that is revoked while it waits for a task does not get one. The task goes to another
//     worker. Test: TestTaskOfARevokedWorkerGoesToTheNext.
//   - Each event of a [Feed] has the results of its caller's queries at one revision, and nothing
//     of other records. Test: TestFeedRevealsOnlyTheCallersRecords.
//   - An idle stream of a [Feed] follows a change of a membership, or ends after a sign-out, within
//     a second of its node applying the write. Test: TestFeedFollowsMembershipsOnTheSameConnection.
//   - An idle watch of a revoked caller ends at the next keep-alive comment, and frees its slot.
//     Test: TestIdleWatchOfARevokedCallerEndsAtTheNextKeepAlive.
//   - An invalid policy file is rejected with a line number, and the previous policy stays in
//     force. Errors never contain a token. Test: TestParseRejectsWithTheLine.
package web
