package web

import (
	"net/http"

	"example.com/gstate/cluster/web/api"
)

// oneMember is the resource for each path below api.MembersRoot.
var oneMember = resource{
	http.MethodPatch: {
		serve: (*handler).changeMember, who: administrators,
		doc: operationDoc{
			id: "changeMember", summary: "Promote or demote a member, or make it the leader", note: "The body has exactly one field, and leader must be true.",
			request: jsonOf(requestObject(schemas{"voter": booleanSchema, "leader": booleanSchema})), response: jsonNamed("Members"),
			repeat: repeatedMemberChange,
		},
	},
	http.MethodDelete: {
		serve: (*handler).removeMember, who: administrators,
		doc: operationDoc{
			id: "removeMember", summary: "Remove a member", response: jsonNamed("Members"),
			repeat: repeatedMemberChange,
		},
	},
}

const probeNote = "A failure is status 503, with the reason in detail."

// clusterRoutes has the routes that monitor and administer the cluster.
var clusterRoutes = map[string]resource{
	"/v1/audit": {http.MethodGet: {
		serve: (*handler).audit, who: administrators, own: stampParameters, takes: append([]string{"before", "limit"}, consistency...),
		doc: operationDoc{id: "listAudit", summary: "List one page of the audit trail, newest first", response: jsonNamed("Audit")},
	}},
	"/v1/survey": {http.MethodGet: {
		serve: (*handler).survey, who: readers,
		doc: operationDoc{id: "surveyMembers", summary: "Poll every member for its health", response: jsonNamed("Survey")},
	}},
	"/v1/load": {http.MethodGet: {
		serve: (*handler).load, who: readers,
		doc: operationDoc{id: "getLoad", summary: "Poll all members and mirrors for the busiest paths and callers", response: jsonNamed("Load")},
	}},
	"/v1/mirrors": {http.MethodGet: {
		serve: (*handler).mirrors, who: readers, takes: []string{"list"},
		doc: operationDoc{id: "listMirrors", summary: "Poll every member for its mirrors and their lag", response: jsonNamed("Mirrors")},
	}},
	"/v1/backup": {http.MethodGet: {
		serve: (*handler).backup, who: administrators, takes: consistency,
		reads: (*call).pathOrRoot,
		doc: operationDoc{
			id: "backup", summary: "Download a backup of the whole state", response: map[string]openAPIMedia{backupType: {}},
			note: "If a backup fails part-way, the node breaks the connection, so a response that ends normally is complete.",
		},
	}},
	"/v1/restore": {http.MethodPost: {
		serve: (*handler).restore, who: administrators, takes: []string{"empty", "progress", "dry-run"},
		doc: operationDoc{
			id: "restore", summary: "Replace the whole state with a backup",
			note: "The backup may be compressed with gzip. A node accepts one at a time. timeout is the longest time without progress. " +
				"With the parameter progress and Accept: text/event-stream, the response can be a stream of server-sent events. " +
				"The data is a RestoreProgress in progress events, then a WriteResult in an unnamed event or a Problem in error. " +
				"If the stream ends with neither, the outcome is unknown. Without that Accept header, progress arrives in the header Gstate-Progress " +
				"of interim responses with status 102. That does not work behind nginx, which treats a 102 as the final response.",
			request: map[string]openAPIMedia{backupType: {}}, headers: []string{"If-Match", api.ImportHeader},
			response: map[string]openAPIMedia{jsonType: {ref("WriteResult")}, api.EventStreamType: eventsOf("RestoreProgress", "WriteResult", "Problem")[api.EventStreamType]},
		},
	}},
	"/v1/status": {http.MethodGet: {
		serve: (*handler).status, who: readers,
		doc: operationDoc{id: "getStatus", summary: "Read this node's status", response: jsonNamed("Status")},
	}},
	"/v1/members": {
		http.MethodGet: {
			serve: (*handler).members, who: readers,
			doc: operationDoc{id: "listMembers", summary: "List the members", response: jsonNamed("Members")},
		},
		http.MethodPost: {
			serve: (*handler).addMember, who: administrators,
			doc: operationDoc{
				id: "addMember", summary: "Add a non-voter",
				request: jsonOf(requestObject(schemas{"id": stringSchema, "address": stringSchema}, "id", "address")), response: jsonNamed("Members"),
				repeat: repeatedMemberChange,
			},
		},
	},
	"/v1/quotas": {
		http.MethodGet: {
			serve: (*handler).quotas, who: readers,
			countsApart: func(*call) bool { return true },
			doc:         operationDoc{id: "listQuotas", summary: "List the quotas with their usage", response: jsonNamed("Quotas")},
		},
		http.MethodPut: {
			serve: (*handler).setQuota, who: administrators,
			doc: operationDoc{
				id: "setQuota", summary: "Set the quota of a path or pattern",
				note:     "The body has either path or pattern. A pattern, such as tenants.*, limits each match separately. An omitted limit is unlimited, and a body without limits deletes the quota.",
				request:  jsonOf(requestObject(schemas{"path": ref("Path"), "pattern": stringSchema, "items": integerSchema, "bytes": integerSchema, "children": integerSchema}).withOneOf("path", "pattern")),
				response: jsonNamed("WriteResult"),
			},
		},
	},
	"/v1/settings": {
		http.MethodGet: {
			serve: (*handler).settings, who: readers,
			doc: operationDoc{id: "getSettings", summary: "Read the cluster-wide settings", response: jsonNamed("Settings")},
		},
		http.MethodPut: {
			serve: (*handler).setSettings, who: administrators,
			doc: operationDoc{id: "changeSettings", summary: "Change the settings that the body names", request: jsonNamed("SettingsChange"), response: jsonNamed("WriteResult")},
		},
	},
	"/v1/openapi.json": {http.MethodGet: {
		serve: (*handler).openAPI, who: anybody,
		doc: operationDoc{id: "describeAPI", summary: "Read the OpenAPI description", response: jsonOf(&schema{Type: "object"})},
	}},
	// The handler omits the metrics that the caller may not see.
	"/metrics": {http.MethodGet: {
		serve: (*handler).metrics, who: callers,
		doc: operationDoc{
			id: "getMetrics", summary: "Read the metrics in the Prometheus text format", response: map[string]openAPIMedia{"text/plain": {stringSchema}},
			permission: "any authenticated caller; read or metrics on the root to see sizes and recipes",
		},
	}},
	"/healthz": {http.MethodGet: {
		serve: (*handler).health, who: anybody,
		doc: operationDoc{id: "checkHealth", summary: "Check that the node is running", note: probeNote, response: jsonNamed("Health")},
	}},
	"/readyz": {http.MethodGet: {
		serve: (*handler).ready, who: anybody,
		doc: operationDoc{id: "checkReadiness", summary: "Check that the node can serve writes and linearizable reads", note: probeNote, response: jsonNamed("Health")},
	}},
	// In package service, only these two probes are independent of the service's own checks.
	"/healthz/node": {http.MethodGet: {
		serve: (*handler).health, who: anybody,
		doc: operationDoc{id: "checkNodeHealth", summary: "Check that the node is running, without the checks of a service that embeds it", response: jsonNamed("Health")},
	}},
	"/readyz/node": {http.MethodGet: {
		serve: (*handler).ready, who: anybody,
		doc: operationDoc{id: "checkNodeReadiness", summary: "Check that the node is ready, without the checks of a service that embeds it", response: jsonNamed("Health")},
	}},
}
