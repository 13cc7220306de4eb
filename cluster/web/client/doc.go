// Package client calls a gstate cluster over its HTTP API. It is for programs that
// are not members of the cluster, and depends on neither Raft nor package cluster.
//
//	c, err := client.New(client.Config{Addresses: []string{"10.0.0.1:8001", "10.0.0.2:8001"}})
//	...
//	defer c.Close()
//	revision, err := c.Set(ctx, tree.Path{"users", "anna"}, User{Age: 41})
//	item, err := c.Get(ctx, tree.Path{"users", "anna"}, client.AtRevision(revision))
//
// Every call blocks until it has a response, its context is done, or
// [Config.Timeout] has passed. A value to write is converted by [tree.ValueOf],
// except that a [encoding/json.RawMessage] that is the whole value is sent as it is,
// and so can contain links. Results have the types of package [api]. A response or an
// event of more than 1 GiB fails with [ErrTooLarge].
//
// # Failover
//
// A call starts at the node that responded last. A read goes to the next address as
// well if that node fails or takes more than 2 seconds. A write has an idempotency key,
// and is repeated at any address if its response is lost.
// The client never applies a write twice. A watch resumes at the next address without repeating a result.
//
// A write that takes more than 2 seconds is also repeated, at another node that reaches the quorum,
// while its first attempt continues. That excludes [Queue.Take] and an operator's requests, such as
// a revert or a membership change. If neither attempt has a known outcome, the error has no write ID.
//
// The cause may be a slow line, whose load the repetitions would double. A client therefore repeats
// only 64 KiB of writes at first, or one larger write. It repeats the others as soon as one of those
// overtakes its first attempt. As long as slow writes keep succeeding, it repeats no more than that,
// so a write that a load balancer loses meanwhile can time out with [ErrOutcomeUnknown].
//
// A slow DNS lookup may use the whole timeout, and does not keep a call from the other addresses.
//
// A node that is partitioned from its peers still accepts requests. A client with
// several addresses therefore looks for a node that reaches the quorum before its
// first call, and again before a write that follows a failure or an idle period.
//
// # Batches
//
// Calls that begin at the same moment share one request to /v1/batch, so concurrent callers should share
// a Client. That applies to Get, the writes of items and Transact, if the call has at most 4 KiB, names no
// revision to read and has no [IdempotencyKey]. No call waits for a timer or for another call, and each has its own
// permissions and result. A write whose context ends while it is in a batch fails with [ErrOutcomeUnknown], and the
// node may still apply it until its timeout.
//
// A service that embeds the API refuses batches unless it sets web.Config.Batches, and writes share a request only
// from feature level 10. If a node or a proxy refuses a batch, the client sends each call by itself for 10 seconds.
// It also does so while other work keeps the CPUs of its process so busy that collecting a batch is slow.
//
// # Consistency
//
// A read returns the responding node's copy, which may be stale, even older than the
// previous read. Pass [Linearizable] to see every acknowledged write, or
// [AtRevision] to see a revision that an earlier call returned.
//
// # Errors
//
// Test errors with [errors.Is] and this package's Err values. A node's error response
// is an [*api.Problem], which [errors.As] extracts for its path and revision.
//
// A failed write was not applied, unless its error matches [ErrOutcomeUnknown] or the
// caller passed [Idempotent]. Resolve an unknown outcome with [Client.Outcome] if the
// problem has a write ID, and otherwise by reading the item.
//
// # Proxies
//
// A proxy may normalize the path of a URL, so that a key such as "/api" or ".." names another item. The
// client sends such keys in a parameter of the route /v1/item. Members have no such route, so a call
// fails with [ErrInvalid] if the client finds that a proxy would change the slashes or dots in a member's ID.
//
// # Rate limits
//
// If a node or a proxy rejects a request for the caller's rate limit, the client waits as
// long as Retry-After says and repeats it. If the timeout does not allow that, and for
// [Client.Restore], the error is [ErrBusy] with [api.Problem.RetryAfter] set.
package client
