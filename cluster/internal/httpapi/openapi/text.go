package openapi

import (
	"cmp"
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
)

// clauseFields has the schemas of the fields of conditions and operations. All others hold a path.
var clauseFields = Schemas{
	"matches": Ref("Query"), "result": Ref("Value"), "value": Ref("Value"), "values": ArrayOf(Ref("Value")),
	"index": Integer, "since": Integer, "token": Integer, "ttl": Duration, "make": ArrayOf(Ref("OnLeaveOperation")),
	"kind": {Type: "string", Description: "1 to 64 lowercase letters, digits, dots and hyphens."},
	"class": {
		Type: "string", Enum: requestparse.ClassNames,
		Description: "How a revert, a restore, an export and an import treat the items: data, which is the default, live for items that describe " +
			"running processes, progress for a record of work, or sequence for one integer that must never decrease.",
	},
	"adopt": {Type: "boolean", Description: "Accept an undeclared item at the path as the recipe's own. An existing item needs this if a plain write has created it."},
}

// ClauseSchema returns a schema with one alternative for each kind of clause.
func ClauseSchema[T any](known requestparse.Forms[T]) *Schema {
	var clause Schema
	for _, kind := range slices.Sorted(maps.Keys(known)) {
		form, alternative := known[kind], RequestObject(Schemas{})
		for _, name := range append([]string{kind, form.Required}, form.Optional...) {
			if name == "" {
				continue
			}
			alternative.Properties[name] = cmp.Or(clauseFields[name], Ref("Path"))
			if !slices.Contains(form.Optional, name) {
				alternative.Required = append(alternative.Required, name)
			}
		}
		clause.OneOf = append(clause.OneOf, alternative)
	}
	return &clause
}

// Introduction is the text at the top of the description.
const Introduction = "The state tree of a gstate cluster. Send any request to any node, except that a mirror rejects membership changes. " +
	"A write that fails with a code other than outcome_unknown was not applied, except that given_up covers only one attempt of a write that uses first-since. Unknown parameters and fields are rejected. " +
	"A response omits an optional field that would be 0, false or empty. " +
	"Each caller has its own idempotency keys, and is identified by the author of its writes, or by its credential if it has no name. " +
	"A repetition may differ from the first request only in timeout, progress, first-since and retry-since. " +
	"A request that is rejected before it reaches the Raft log, such as with busy or at the memory limit, does not use up its key. " +
	"docs/http-api.md has an introduction."

// OperationDoc holds what the OpenAPI description cannot derive from an endpoint.
type OperationDoc struct {
	ID, Summary, Note string
	// Permission says what a caller needs, if that is not just read or write on the request's path.
	Permission string
	// Request and response map media types to schemas.
	Request, Response map[string]Media
	// Status is the status of a successful response. 0 means 200.
	Status  int
	Headers []string
	// NeedsPath reports that the parameter "path" is required.
	NeedsPath bool
	// Repeat is zero for a write whose repetition gets the first response.
	Repeat Repetition
}

// JSONOf describes a JSON body with the schema s.
func JSONOf(s *Schema) map[string]Media {
	return map[string]Media{jsonwrite.MediaType: {s}}
}

// JSONNamed describes a JSON body with a named schema.
func JSONNamed(name string) map[string]Media { return JSONOf(Ref(name)) }

// EventsOf describes a stream of server-sent events by their data. Generators omit the types that no
// operation refers to.
func EventsOf(names ...string) map[string]Media {
	var data Schema
	for _, name := range names {
		data.AnyOf = append(data.AnyOf, Ref(name))
	}
	return map[string]Media{api.EventStreamType: {&data}}
}

// ItemWriteDoc describes a write of one item.
func ItemWriteDoc(id, summary string, status int) OperationDoc {
	return OperationDoc{
		ID: id, Summary: summary, Request: JSONNamed("Value"), Response: JSONNamed("WriteResult"), Status: status,
		Headers: []string{"If-Match", "If-None-Match"},
	}
}

// ParameterDoc is the schema and the description of a parameter.
type ParameterDoc struct {
	Schema *Schema
	Text   string
}

// ParameterDocs describes each parameter, by its location and name.
var ParameterDocs = map[string]map[string]ParameterDoc{
	"path": {
		"path": {String, "One key. A slash in it is part of the key, so use /v1/item for a nested item."},
		"id":   {String, "The member's ID."},
	},
	"header": {
		"If-Match":         {String, "Proceed only if nothing at or below the path has changed after this revision, or after one in a list of entity tags, which may be weak or unquoted. For an item, * requires that it exists."},
		"If-None-Match":    {String, "With *, write only if the item does not exist. A read returns 304 if the item's ETag is in this list."},
		api.IdentityHeader: {String, "The identity under which the revision to resume after was seen. If it has changed, the watch starts over with a reset."},
		api.TimeHeader:     {String, "Adds the field time to each server-sent event. Send that of the last event, or 0. If the history was rolled back since, the watch starts over with a reset."},
		"Last-Event-ID":    {String, "Resume after this revision or event id. It takes precedence over since."},
		api.ImportHeader:   {String, "Record the write in the audit trail as an import from this source, which is percent-encoded. A put or replace of an import may delete queues and ID generators."},
	},
	"query": {
		"timeout":             {Duration, "How long to wait for the cluster. The default is 10s and the maximum 1m."},
		"read":                {&Schema{Type: "string", Enum: []string{"local", "linearizable"}}, "A local read can be stale, and is the default except for a backup. A linearizable read sees every acknowledged write."},
		"revision":            {Integer, "Wait until the node has reached at least this revision."},
		"rev":                 {Integer, "Read the tree as it was at exactly this revision. That needs the permission history. A revision that is no longer retained is the error compacted. Cannot be combined with revision."},
		"at":                  {String, "Like rev, for the revision of a time in RFC 3339, or of a duration ago, such as 10m."},
		"temporary":           {&Schema{Type: "string", Enum: []string{"skip", "keep"}}, "Leave out removed data that had a TTL, an owner or on-leave operations, or bring it back as permanent. Without it, a revert that meets such data fails with status 409."},
		"if-unmodified":       {Integer, "Revert only if the item has not changed after this revision, or does not exist. To apply exactly what a dry run showed, pass its revision."},
		"before":              {Integer, "List only changes before this revision, or audit records before this sequence number. Pass the previous page's next."},
		"children":            {Boolean, "Also return the metadata of each child."},
		"replace":             {Boolean, "Overwrite the item, which must exist, instead of merging into it."},
		"merge":               {Boolean, "If true, merge into the item. If false, overwrite it. Without it, the request fails with status 409 if the two would differ. They differ if the body omits a stored field at any depth, has an object for a stored array, or lies below a leaf."},
		"if-held":             {String, "PATH:TOKEN. Write only if the item at PATH is the one that revision TOKEN created."},
		"ttl":                 {Duration, "Delete the item after this time."},
		"ephemeral":           {Duration, "Delete the item when this node, not the client, shuts down or has been unreachable for this time."},
		"while":               {String, "Delete the item when the item at this dotted path is deleted."},
		"delete-empty-parent": {Boolean, "Delete the item's parent once it has no children."},
		"path":                {String, "A dotted path, such as users.anna. The empty path is the root."},
		"from":                {String, "Start at this key, whether or not it exists."},
		"kind":                {String, "List only the recipes of this kind."},
		"after":               {String, "List only the recipes after this one. Pass the previous page's next."},
		"offset":              {Integer, "Skip this many children, counted from the parameter from if that is given."},
		"limit":               {Integer, "The page size, up to 1000. The default is 100."},
		"depth":               {Integer, "List this many levels of descendants, with up to limit children of each. A listing has at most 1000 items in all."},
		"text":                {String, "For a search, the text to find, which is required. For a watch, a query in text syntax, instead of path and query."},
		"query":               {String, "The query to watch, as JSON."},
		"since":               {Integer, "Resume after this revision."},
		"every":               {Boolean, "Send one event for each change, instead of skipping to the latest result. A client that falls behind the history gets the current result with reset."},
		"end-when-slow":       {Boolean, "Like every, but end the stream with the error slow instead of sending a reset."},
		"require-leader":      {Boolean, "End the stream with the error no_leader once the node has had no leader for three election timeouts. Resume on another node."},
		"delta":               {Boolean, "Send a JSON Patch (RFC 6902) instead of the result when that is shorter. The first event and resets have the full result."},
		"changes":             {Boolean, "Add the changed items to each event."},
		"only-changes":        {Boolean, "Like changes, but omit the result except in the first event and in resets."},
		"only-children":       {Boolean, "Instead of the result, send each changed child whole, with its key, its path and a revision for If-Match. The first event and resets have all children, except that a resumed watch starts with those that have changed. It excludes changes, only-changes, only-revisions and delta."},
		"only-revisions":      {Boolean, "With path, omit both results and changes, so that an event only signals that something changed."},
		"pace":                {Duration, "The minimum interval between events, up to 1m. Each event has the latest result."},
		"progress":            {Duration, "Report progress at this interval of at least 1s: in events for an idle watch, and in events or 102 responses for a restore."},
		"empty":               {Boolean, "Restore only into an empty tree."},
		"list":                {Boolean, "Also list each mirror."},
		api.RetryParameter:    {Integer, "A revision from before the first request with this Idempotency-Key. If the key may have been discarded since, or lost in a restore or recovery, or if the cluster has not reached the revision, the error is outcome_unknown. Its write ID may then be 0-0, which cannot be resolved."},
		"dry-run":             {Boolean, "Verify the backup and check it against the memory limit, or list the differences of a revert, and change nothing."},
	},
}
