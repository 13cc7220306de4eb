package web

import (
	"net/http"

	"example.com/gstate/cluster/web/api"
)

const apiDescription = "The state tree of a gstate cluster. Send any request to any node, except that a mirror rejects membership changes. " +
	"A write that fails with a code other than outcome_unknown was not applied. Unknown parameters and fields are rejected. docs/http-api.md has the details."

// operationDoc holds what the OpenAPI description cannot derive from an endpoint.
type operationDoc struct {
	id, summary, note string
	// request and response map media types to schemas.
	request, response map[string]openAPIMedia
	// status is the status of a successful response. 0 means 200.
	status  int
	headers []string
}

func jsonOf(s *schema) map[string]openAPIMedia { return map[string]openAPIMedia{jsonType: {s}} }

func jsonNamed(name string) map[string]openAPIMedia { return jsonOf(ref(name)) }

// eventsOf describes a stream of server-sent events by their data. Generators omit the types that no
// operation refers to.
func eventsOf(names ...string) map[string]openAPIMedia {
	var data schema
	for _, name := range names {
		data.AnyOf = append(data.AnyOf, ref(name))
	}
	return map[string]openAPIMedia{api.EventStreamType: {&data}}
}

func itemWriteDoc(id, summary string, status int) operationDoc {
	return operationDoc{
		id: id, summary: summary, request: jsonNamed("Value"), response: jsonNamed("WriteResult"), status: status,
		headers: []string{"If-Match", "If-None-Match"},
	}
}

// operationDocs has an entry for each route except those for HEAD and those below api.StateRoot.
var operationDocs = map[string]operationDoc{
	"GET /v1/item":  {id: "getItem", summary: "Read an item with its descendants", response: jsonNamed("Item"), headers: []string{"If-Match", "If-None-Match"}},
	"PUT /v1/item":  itemWriteDoc("setItem", "Create an item, or merge into or overwrite an existing one", http.StatusOK),
	"POST /v1/item": itemWriteDoc("insertItem", "Create an item that must not exist", http.StatusCreated),
	"PATCH /v1/item": {
		id: "updateItem", summary: "Merge into an item that must exist",
		note:     "In a JSON merge patch (RFC 7396), null removes a member. In plain JSON, null is stored.",
		request:  map[string]openAPIMedia{jsonType: {ref("Value")}, mergePatchType: {ref("Value")}},
		response: jsonNamed("WriteResult"), headers: []string{"If-Match", "If-None-Match"},
	},
	"DELETE /v1/item": {
		id: "removeItem", summary: "Delete an item that must exist", response: jsonNamed("WriteResult"), headers: []string{"If-Match", "If-None-Match"},
	},
	"POST /v1/transaction": {
		id: "transact", summary: "Check conditions and apply operations atomically",
		note:    "The operations declare and consume need the permission declare on their path.",
		request: jsonNamed("Transaction"), response: jsonNamed("TransactionResult"), headers: []string{api.ImportHeader},
	},
	"POST /v1/outcome": {
		id: "resolveOutcome", summary: "Find out whether a write that failed with outcome_unknown was applied",
		note:    "A write that has not been applied is cancelled.",
		request: jsonOf(requestObject(schemas{"write": stringSchema}, "write")), response: jsonNamed("TransactionResult"),
	},
	"POST /v1/query": {
		id: "query", summary: "Evaluate a query, or read the item at a path",
		request: jsonOf(requestObject(schemas{"query": ref("Query"), "path": ref("Path")})), response: jsonNamed("QueryResult"),
	},
	"GET /v1/watch": {
		id: "watch", summary: "Watch a path or a query",
		note:     "The response is a stream of server-sent events. The data is an Event in unnamed events, a Mark in synced and progress, and a Problem in error.",
		response: eventsOf("Event", "Mark", "Problem"), headers: []string{api.IdentityHeader, api.TimeHeader, "Last-Event-ID"},
	},
	"GET /v1/lock": {id: "getLockHolder", summary: "Read the holder of a lock, or the leader of an election", response: jsonNamed("Lock")},
	"POST /v1/lock/acquire": {
		id: "acquireLock", summary: "Wait in turn for a lock, or campaign in an election", response: jsonNamed("Lock"),
		note: "The body has either path, the lock, or entry, a child of the lock with a new random key. After wait, by default the timeout, " +
			"the error is locked. An entry then keeps its place for one ttl: repeat the request with the error's revision as token.",
		request: jsonOf(requestObject(schemas{
			"path": ref("Path"), "entry": ref("Path"), "token": integerSchema, "ttl": durationSchema, "wait": durationSchema, "value": ref("Value"),
		}, "ttl")),
	},
	"POST /v1/lock/refresh": {
		id: "refreshLock", summary: "Restart the TTL of a lock", response: jsonNamed("WriteResult"),
		request: jsonOf(requestObject(schemas{"entry": ref("Path"), "token": integerSchema, "ttl": durationSchema}, "entry", "token", "ttl")),
	},
	"POST /v1/lock/release": {
		id: "releaseLock", summary: "Release a lock, or leave its queue", response: jsonNamed("WriteResult"),
		request: jsonOf(requestObject(schemas{"entry": ref("Path"), "token": integerSchema}, "entry", "token")),
	},
	"GET /v1/children": {id: "listChildren", summary: "List one page of an item's children", response: jsonNamed("Listing")},
	"GET /v1/sizes":    {id: "getSizes", summary: "Measure the memory of an item and of its largest descendants", response: jsonNamed("Sizes")},
	"GET /v1/search":   {id: "search", summary: "Find the items whose key or value contains a text", response: jsonNamed("SearchResult")},
	"GET /v1/history":  {id: "listHistory", summary: "List one page of an item's changes, newest first", response: jsonNamed("History")},
	"GET /v1/audit":    {id: "listAudit", summary: "List one page of the audit trail, newest first", response: jsonNamed("Audit")},
	"GET /v1/status":   {id: "getStatus", summary: "Read this node's status", response: jsonNamed("Status")},
	"GET /v1/survey":   {id: "surveyMembers", summary: "Poll every member for its health", response: jsonNamed("Survey")},
	"GET /v1/load":     {id: "getLoad", summary: "Poll all members and mirrors for the busiest paths and callers", response: jsonNamed("Load")},
	"GET /v1/mirrors":  {id: "listMirrors", summary: "Poll every member for its mirrors and their lag", response: jsonNamed("Mirrors")},
	"GET /v1/members":  {id: "listMembers", summary: "List the members", response: jsonNamed("Members")},
	"POST /v1/members": {
		id: "addMember", summary: "Add a non-voter",
		request: jsonOf(requestObject(schemas{"id": stringSchema, "address": stringSchema}, "id", "address")), response: jsonNamed("Members"),
	},
	"PATCH /v1/members/{id}": {
		id: "changeMember", summary: "Promote or demote a member, or make it the leader", note: "The body has exactly one field, and leader must be true.",
		request: jsonOf(requestObject(schemas{"voter": booleanSchema, "leader": booleanSchema})), response: jsonNamed("Members"),
	},
	"DELETE /v1/members/{id}": {id: "removeMember", summary: "Remove a member", response: jsonNamed("Members")},
	"GET /v1/quotas":          {id: "listQuotas", summary: "List the quotas with their usage", response: jsonNamed("Quotas")},
	"PUT /v1/quotas": {
		id: "setQuota", summary: "Set the quota of a path", note: "An omitted limit is unlimited, and a path alone deletes the quota.",
		request:  jsonOf(requestObject(schemas{"path": ref("Path"), "items": integerSchema, "bytes": integerSchema, "children": integerSchema}, "path")),
		response: jsonNamed("WriteResult"),
	},
	"GET /v1/settings": {id: "getSettings", summary: "Read the cluster-wide settings", response: jsonNamed("Settings")},
	"PUT /v1/settings": {id: "changeSettings", summary: "Change the settings that the body names", request: jsonNamed("SettingsChange"), response: jsonNamed("WriteResult")},
	"GET /v1/backup":   {id: "backup", summary: "Download a backup of the whole state", response: map[string]openAPIMedia{backupType: {}}},
	"POST /v1/restore": {
		id: "restore", summary: "Replace the whole state with a backup",
		note: "With the parameter progress and Accept: text/event-stream, the response can be a stream of server-sent events. " +
			"The data is a RestoreProgress in progress events, then a WriteResult in an unnamed event or a Problem in error.",
		request: map[string]openAPIMedia{backupType: {}}, headers: []string{"If-Match", api.ImportHeader},
		response: map[string]openAPIMedia{jsonType: {ref("WriteResult")}, api.EventStreamType: eventsOf("RestoreProgress", "WriteResult", "Problem")[api.EventStreamType]},
	},
	"POST /v1/history/revert": {
		id: "revertItem", summary: "Make an item what it was at an earlier revision or time", note: "The request needs path, and either rev or at.", response: jsonNamed("Revert"),
	},
	"POST /v1/history/compact": {
		id: "compactHistory", summary: "Discard the history before a revision on all members", note: "The revision itself stays readable.",
		request: jsonOf(requestObject(schemas{"revision": integerSchema}, "revision")), response: jsonNamed("Compaction"),
	},
	"GET /v1/openapi.json": {id: "describeAPI", summary: "Read this description", response: jsonOf(&schema{Type: "object"})},
	"GET /metrics":         {id: "getMetrics", summary: "Read the metrics in the Prometheus text format", response: map[string]openAPIMedia{"text/plain": {stringSchema}}},
	"GET /healthz":         {id: "checkHealth", summary: "Check that the node is running", response: jsonNamed("Health")},
	"GET /readyz":          {id: "checkReadiness", summary: "Check that the node can serve writes and linearizable reads", response: jsonNamed("Health")},
}

var audienceDocs = map[audience]string{
	administrators: "The caller needs admin on the root.",
	readers:        "The caller needs read on the root.",
	writers:        "The caller needs write on the root.",
	callers:        "The caller needs a permission on each path that the request reads or writes.",
	anybody:        "No credentials are needed.",
}

type parameterDoc struct {
	schema *schema
	text   string
}

// parameterDocs describes each parameter, by its location and name.
var parameterDocs = map[string]map[string]parameterDoc{
	"path": {
		"path": {stringSchema, "One key. A slash in it is part of the key, so use /v1/item for a nested item."},
		"id":   {stringSchema, "The member's ID."},
	},
	"header": {
		"If-Match":         {stringSchema, "Proceed only if nothing at or below the path has changed after this revision, or after one in a list of entity tags. For an item, * requires that it exists."},
		"If-None-Match":    {stringSchema, "With *, write only if the item does not exist. A read returns 304 if the item's ETag is in this list."},
		api.IdentityHeader: {stringSchema, "The identity under which the revision to resume after was seen. If it has changed, the watch starts over with a reset."},
		api.TimeHeader:     {stringSchema, "Adds the field time to each server-sent event. Send that of the last event, or 0. If the history was rolled back since, the watch starts over with a reset."},
		"Last-Event-ID":    {stringSchema, "Resume after this revision or event id. It takes precedence over since."},
		api.ImportHeader:   {stringSchema, "Record the write in the audit trail as an import from this source, which is percent-encoded."},
	},
	"query": {
		"timeout":             {durationSchema, "How long to wait for the cluster. The default is 10s and the maximum 1m."},
		"read":                {&schema{Type: "string", Enum: []string{"local", "linearizable"}}, "A local read, the default, can be stale. A linearizable read sees every acknowledged write."},
		"revision":            {integerSchema, "Wait until the node has reached at least this revision."},
		"rev":                 {integerSchema, "Read the tree as it was at exactly this revision. One that is no longer retained is the error compacted. Cannot be combined with revision."},
		"at":                  {stringSchema, "Like rev, for the revision of a time in RFC 3339, or of a duration ago, such as 10m."},
		"if-unmodified":       {integerSchema, "Revert only if the item has not changed after this revision, or does not exist."},
		"before":              {integerSchema, "List only changes before this revision, or audit records before this sequence number. Pass the previous page's next."},
		"children":            {booleanSchema, "Also return the metadata of each child."},
		"replace":             {booleanSchema, "Overwrite the item, which must exist, instead of merging into it."},
		"merge":               {booleanSchema, "If false, create the item or overwrite it instead of merging into it."},
		"if-held":             {stringSchema, "PATH:TOKEN. Write only if the item at PATH is the one that revision TOKEN created."},
		"ttl":                 {durationSchema, "Delete the item after this time."},
		"ephemeral":           {durationSchema, "Delete the item when this node, not the client, shuts down or has been unreachable for this time."},
		"while":               {stringSchema, "Delete the item when the item at this dotted path is deleted."},
		"delete-empty-parent": {booleanSchema, "Delete the item's parent once it has no children."},
		"path":                {stringSchema, "A dotted path, such as users.anna. The empty path is the root."},
		"from":                {stringSchema, "Start at this key, whether or not it exists."},
		"kind":                {stringSchema, "List only the recipes of this kind."},
		"after":               {stringSchema, "List only the recipes after this one. Pass the previous page's next."},
		"offset":              {integerSchema, "Skip this many children."},
		"limit":               {integerSchema, "The page size, up to 1000. The default is 100."},
		"depth":               {integerSchema, "List this many levels of descendants."},
		"text":                {stringSchema, "For a search, the text to find, which is required. For a watch, a query in text syntax."},
		"query":               {stringSchema, "The query to watch, as JSON."},
		"since":               {integerSchema, "Resume after this revision."},
		"every":               {booleanSchema, "Send one event for each change, instead of skipping to the latest result."},
		"end-when-slow":       {booleanSchema, "Like every, but end the stream with the error slow instead of sending a reset."},
		"require-leader":      {booleanSchema, "End the stream with the error no_leader when the node has lost its leader."},
		"delta":               {booleanSchema, "Send a JSON Patch instead of the result when that is shorter."},
		"changes":             {booleanSchema, "Add the changed items to each event."},
		"only-changes":        {booleanSchema, "Like changes, but omit the result except in the first event and in resets."},
		"only-revisions":      {booleanSchema, "Omit both results and changes."},
		"pace":                {durationSchema, "The minimum interval between events."},
		"progress":            {durationSchema, "Report progress at this interval: in events for an idle watch, and in events or 102 responses for a restore."},
		"empty":               {booleanSchema, "Restore only into an empty tree."},
		"list":                {booleanSchema, "Also list each mirror."},
		api.RetryParameter:    {integerSchema, "A revision from before the first request with this Idempotency-Key. If the key may have been discarded since, or lost in a restore or recovery, the error is outcome_unknown."},
		"dry-run":             {booleanSchema, "Verify the backup, or list the differences of a revert, and change nothing."},
	},
}
