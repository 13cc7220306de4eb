package web

import (
	"net/http"

	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/web/api"
)

// lockRoutes has the routes of locks and elections.
var lockRoutes = map[string]resource{
	api.LockRoot: {http.MethodGet: {
		serve: (*handler).lockHolder, who: callers, takes: append([]string{"path"}, consistency...),
		reads: (*call).pathOrRoot,
		doc:   openapi.OperationDoc{ID: "getLockHolder", Summary: "Read the holder of a lock, or the leader of an election", Response: openapi.JSONNamed("Lock"), NeedsPath: true},
	}},
	api.LockRoot + "/acquire": {http.MethodPost: {
		serve: (*handler).acquireLock, who: callers,
		exempt: (*handler).keepsLockEntry,
		doc: openapi.OperationDoc{
			ID: "acquireLock", Summary: "Wait in turn for a lock, or campaign in an election", Response: openapi.JSONNamed("Lock"),
			Note: "The body has either path, the lock, or entry, a child of the lock with a new random key. After wait, by default the timeout, " +
				"the error is locked. An entry then keeps its place for one ttl: repeat the request with the error's revision as token. wait is at most 1m. " +
				"Locks may nest, but cannot lie inside an array. If the path has another use, for example as a record or a queue, the error is wrong_kind. " +
				"The routes of locks also work at a quota and at the memory limit.",
			Request: openapi.JSONOf(openapi.RequestObject(openapi.Schemas{
				"path": openapi.Ref("Path"), "entry": openapi.Ref("Path"), "token": openapi.Integer, "ttl": openapi.Duration, "wait": openapi.Duration, "value": openapi.Ref("Value"),
			}, "ttl")),
			Repeat: openapi.Repetition{Text: "A repetition with the same key keeps its place in the queue and restarts the TTL. It fails with not_found if its entry is gone. " +
				"If the connection breaks during the wait, the place lasts another 3 to 5 s, or less if the TTL is shorter. A request with a key that fails with locked has left the queue."},
		},
	}},
	api.LockRoot + "/refresh": {http.MethodPost: {
		serve: (*handler).refreshLock, who: callers,
		exempt: (*handler).keepsLockEntry,
		doc: openapi.OperationDoc{
			ID: "refreshLock", Summary: "Restart the TTL of a lock", Response: openapi.JSONNamed("WriteResult"),
			Request: openapi.JSONOf(openapi.RequestObject(openapi.Schemas{"entry": openapi.Ref("Path"), "token": openapi.Integer, "ttl": openapi.Duration}, "entry", "token", "ttl")),
		},
	}},
	api.LockRoot + "/release": {http.MethodPost: {
		serve: (*handler).releaseLock, who: callers,
		exempt: (*handler).releasesLockEntry,
		doc: openapi.OperationDoc{
			ID: "releaseLock", Summary: "Release a lock, or leave its queue", Response: openapi.JSONNamed("WriteResult"),
			Request: openapi.JSONOf(openapi.RequestObject(openapi.Schemas{"entry": openapi.Ref("Path"), "token": openapi.Integer}, "entry", "token")),
		},
	}},
	api.LockRoot + "/break": {http.MethodPost: {
		serve: (*handler).breakLock, who: callers,
		doc: openapi.OperationDoc{
			ID: "breakLock", Summary: "Take a lock, an election or a semaphore from its holder",
			Note: "Without token, all present holders lose it. The holder's fenced writes fail at once. The next holder does not wait, so work that is not fenced can overlap. " +
				"A holder that uses package recipe, the Go client or the CLI is notified within 0.1 s after its node has applied the break. Others notice at their next refresh. " +
				"Send a token or an Idempotency-Key: with neither, a repeated request breaks the next holder.",
			Request: recipeRequest(openapi.Schemas{"token": openapi.Integer}), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
}
