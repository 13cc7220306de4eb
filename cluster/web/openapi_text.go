package web

import (
	"example.com/gstate/cluster/web/api"
)

const apiDescription = "The state tree of a gstate cluster. Send any request to any node, except that a mirror rejects membership changes. " +
	"A write that fails with a code other than outcome_unknown was not applied, except that given_up covers only one attempt of a write that uses first-since. Unknown parameters and fields are rejected. " +
	"A response omits an optional field that would be 0, false or empty. " +
	"Each caller has its own idempotency keys, and is identified by the author of its writes, or by its credential if it has no name. " +
	"A repetition may differ from the first request only in timeout, progress, first-since and retry-since. " +
	"A request that is rejected before it reaches the Raft log, such as with busy or at the memory limit, does not use up its key. " +
	"docs/http-api.md has an introduction."

// operationDoc holds what the OpenAPI description cannot derive from an endpoint.
type operationDoc struct {
	id, summary, note string
	// permission says what a caller needs, if that is not just read or write on the request's path.
	permission string
	// request and response map media types to schemas.
	request, response map[string]openAPIMedia
	// status is the status of a successful response. 0 means 200.
	status  int
	headers []string
	// needsPath reports that the parameter "path" is required.
	needsPath bool
	// repeat is zero for a write whose repetition gets the first response.
	repeat repetition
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

// permission says what the caller of an endpoint needs.
func (e endpoint) permission(method string) string {
	switch {
	case e.doc.permission != "":
		return e.doc.permission
	case e.who == anybody:
		return "none"
	case e.who != callers:
		return requiredRights[e.who].String() + " on the root"
	case e.writes(method):
		return "write on the path"
	}
	return "read on the path"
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
		"If-Match":         {stringSchema, "Proceed only if nothing at or below the path has changed after this revision, or after one in a list of entity tags, which may be weak or unquoted. For an item, * requires that it exists."},
		"If-None-Match":    {stringSchema, "With *, write only if the item does not exist. A read returns 304 if the item's ETag is in this list."},
		api.IdentityHeader: {stringSchema, "The identity under which the revision to resume after was seen. If it has changed, the watch starts over with a reset."},
		api.TimeHeader:     {stringSchema, "Adds the field time to each server-sent event. Send that of the last event, or 0. If the history was rolled back since, the watch starts over with a reset."},
		"Last-Event-ID":    {stringSchema, "Resume after this revision or event id. It takes precedence over since."},
		api.ImportHeader:   {stringSchema, "Record the write in the audit trail as an import from this source, which is percent-encoded. A put or replace of an import may delete queues and ID generators."},
	},
	"query": {
		"timeout":             {durationSchema, "How long to wait for the cluster. The default is 10s and the maximum 1m."},
		"read":                {&schema{Type: "string", Enum: []string{"local", "linearizable"}}, "A local read can be stale, and is the default except for a backup. A linearizable read sees every acknowledged write."},
		"revision":            {integerSchema, "Wait until the node has reached at least this revision."},
		"rev":                 {integerSchema, "Read the tree as it was at exactly this revision. That needs the permission history. A revision that is no longer retained is the error compacted. Cannot be combined with revision."},
		"at":                  {stringSchema, "Like rev, for the revision of a time in RFC 3339, or of a duration ago, such as 10m."},
		"temporary":           {&schema{Type: "string", Enum: []string{"skip", "keep"}}, "Leave out removed data that had a TTL, an owner or on-leave operations, or bring it back as permanent. Without it, a revert that meets such data fails with status 409."},
		"if-unmodified":       {integerSchema, "Revert only if the item has not changed after this revision, or does not exist. To apply exactly what a dry run showed, pass its revision."},
		"before":              {integerSchema, "List only changes before this revision, or audit records before this sequence number. Pass the previous page's next."},
		"children":            {booleanSchema, "Also return the metadata of each child."},
		"replace":             {booleanSchema, "Overwrite the item, which must exist, instead of merging into it."},
		"merge":               {booleanSchema, "If true, merge into the item. If false, overwrite it. Without it, the request fails with status 409 if the two would differ. They differ if the body omits a stored field at any depth, has an object for a stored array, or lies below a leaf."},
		"if-held":             {stringSchema, "PATH:TOKEN. Write only if the item at PATH is the one that revision TOKEN created."},
		"ttl":                 {durationSchema, "Delete the item after this time."},
		"ephemeral":           {durationSchema, "Delete the item when this node, not the client, shuts down or has been unreachable for this time."},
		"while":               {stringSchema, "Delete the item when the item at this dotted path is deleted."},
		"delete-empty-parent": {booleanSchema, "Delete the item's parent once it has no children."},
		"path":                {stringSchema, "A dotted path, such as users.anna. The empty path is the root."},
		"from":                {stringSchema, "Start at this key, whether or not it exists."},
		"kind":                {stringSchema, "List only the recipes of this kind."},
		"after":               {stringSchema, "List only the recipes after this one. Pass the previous page's next."},
		"offset":              {integerSchema, "Skip this many children, counted from the parameter from if that is given."},
		"limit":               {integerSchema, "The page size, up to 1000. The default is 100."},
		"depth":               {integerSchema, "List this many levels of descendants, with up to limit children of each. A listing has at most 1000 items in all."},
		"text":                {stringSchema, "For a search, the text to find, which is required. For a watch, a query in text syntax, instead of path and query."},
		"query":               {stringSchema, "The query to watch, as JSON."},
		"since":               {integerSchema, "Resume after this revision."},
		"every":               {booleanSchema, "Send one event for each change, instead of skipping to the latest result. A client that falls behind the history gets the current result with reset."},
		"end-when-slow":       {booleanSchema, "Like every, but end the stream with the error slow instead of sending a reset."},
		"require-leader":      {booleanSchema, "End the stream with the error no_leader once the node has had no leader for three election timeouts. Resume on another node."},
		"delta":               {booleanSchema, "Send a JSON Patch (RFC 6902) instead of the result when that is shorter. The first event and resets have the full result."},
		"changes":             {booleanSchema, "Add the changed items to each event."},
		"only-changes":        {booleanSchema, "Like changes, but omit the result except in the first event and in resets."},
		"only-children":       {booleanSchema, "Instead of the result, send each changed child whole, with its key, its path and a revision for If-Match. The first event and resets have all children, except that a resumed watch starts with those that have changed. It excludes changes, only-changes, only-revisions and delta."},
		"only-revisions":      {booleanSchema, "With path, omit both results and changes, so that an event only signals that something changed."},
		"pace":                {durationSchema, "The minimum interval between events, up to 1m. Each event has the latest result."},
		"progress":            {durationSchema, "Report progress at this interval of at least 1s: in events for an idle watch, and in events or 102 responses for a restore."},
		"empty":               {booleanSchema, "Restore only into an empty tree."},
		"list":                {booleanSchema, "Also list each mirror."},
		api.RetryParameter:    {integerSchema, "A revision from before the first request with this Idempotency-Key. If the key may have been discarded since, or lost in a restore or recovery, or if the cluster has not reached the revision, the error is outcome_unknown. Its write ID may then be 0-0, which cannot be resolved."},
		"dry-run":             {booleanSchema, "Verify the backup and check it against the memory limit, or list the differences of a revert, and change nothing."},
	},
}
