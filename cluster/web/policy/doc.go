// Package policy provides authentication and path-based access control for the HTTP
// API. Each of [File.Authorize], [Policy.Authorize], [Certificates], [Local] and [Everyone] can
// be used as [web.Config.Authorize].
//
//	file, err := policy.OpenFile("policy.json", func(err error) { log.Print(err) })
//	if err != nil {
//		return err
//	}
//	api := web.Handler(node, web.Config{Authorize: file.Authorize})
//
// A policy is a JSON object or a YAML mapping with one entry for each caller:
//
//	{
//	  "ops":     {"certificate": "ops", "may": {"": "admin"}},
//	  "billing": {"token": "sha256:2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae",
//	              "may": {"invoices": "write", "users": ["read", "history"]}}
//	}
//
// A caller is identified by the hash of its bearer token ([NewToken], [SumOf]), by
// the name in its client certificate ([certs.Client]), or by either if both are
// given. "may" maps paths, in the syntax of [tree.ParsePath], to "read", "write",
// "declare" or "admin", each of which includes those before it; "" is the root.
// Reading the past and reverting need "history" too, which only "admin" includes. Grant it in a list beside
// "read" or "write". A grant covers the item and its descendants. There are
// no deny rules, and anything not granted is denied.
//
// "token" can also be a list of hashes, so that a token can be replaced without an
// interruption. All of them identify the same caller, with one name, rate limit and set of
// idempotency keys. An empty list accepts no token.
//
// "rate", such as "100/s", "600/m" or "50/h", limits a caller's requests to the handlers of
// packages web and couch. "burst" is how many it may send at once, by default the number
// in its rate. Further requests get status 429.
//
// # What permissions cover
//
// The OpenAPI description and docs/http-api.md list the permission that each request needs. In addition:
//
//   - A query or watch needs read on every path that a link or "#" leads it to. With rev or at, it needs read and history on
//     the targets that its links had at that revision.
//   - Without history, a watch resumes with a reset, unless nothing at its paths has changed. For a missing path, the nearest
//     existing ancestor must not have gained or lost a child. Locks and queues do not need history.
//   - A "matches" condition with a shape needs read on the root, because the links that it follows are known only when it is applied.
//   - All recipes share the room that the operation "consume" uses, so grant declare only to callers that you trust not to
//     fill that room. Locks need only write.
//   - The operations in "on-leave" need write when they are registered. They are not checked again when they run.
//   - A set below a leaf replaces that leaf with an object. That needs write on the leaf, unless it is null.
//   - The error for a recipe's path names its present use only if the caller may read the top-level item above that path.
//   - The query with which a client probes for a quorum needs no permission. It tells an authenticated caller only the
//     current revision.
//   - "metrics" on the root allows all metrics, and nothing else. Other callers see the path of a cursor or a setting in a
//     metric only if they may read it.
//
// # Counting requests
//
// Each request counts once against a rate limit, including a transaction, a bulk write or a watch. A batch counts once for
// each of its calls, and a watch again whenever it resumes. Reloading the policy applies a new rate, but the caller's recent
// requests still count. Restarting the node resets the count.
//
// A refused request gets a Retry-After of at least 1 s. The Go client and the CLI therefore cannot reach the full rate if
// "burst" is less than the number of requests allowed per second.
//
// # Exemptions from a rate limit
//
// These requests are neither limited nor counted, provided that the body is at most 64 KiB:
//
//   - Renewing an existing lease: /v1/lock/refresh, /v1/lock/acquire with a token, and the operation "expire".
//   - Releasing a lock: /v1/lock/release, and DELETE, "remove" or "delete" of a lock's entry.
//   - Noticing that a lock is broken: /v1/watch of a lock's existing entry, without a query.
//   - Keeping or finishing a task: /v1/queue/extend, /v1/queue/fail, and /v1/queue/ack, also with "then". The rate
//     limits /v1/queue/take instead.
//
// A transaction is exempt only if each of its operations renews a lease or releases a lock, it has no "else", and it
// has no conditions other than "held" and "exists".
//
// GET /v1/quotas and GET /v1/history?before=1 count against a second bucket with the same rate. The CLI sends them before a
// write in order to check its effect, so that write still needs only one token. A watch that resumes counts against the
// second bucket too, so it outlasts a burst of its caller's other requests.
package policy
