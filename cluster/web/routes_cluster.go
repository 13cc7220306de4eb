package web

import (
	"net/http"

	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/web/api"
)

// oneMember is the resource for each path below api.MembersRoot.
var oneMember = resource{
	http.MethodPatch: {
		serve: (*handler).changeMember, who: administrators,
		doc: openapi.OperationDoc{
			ID: "changeMember", Summary: "Promote or demote a member, or make it the leader", Note: "The body has exactly one field, and leader must be true.",
			Request: openapi.JSONOf(openapi.RequestObject(openapi.Schemas{"voter": openapi.Boolean, "leader": openapi.Boolean})), Response: openapi.JSONNamed("Members"),
			Repeat: openapi.RepeatedMemberChange,
		},
	},
	http.MethodDelete: {
		serve: (*handler).removeMember, who: administrators,
		doc: openapi.OperationDoc{
			ID: "removeMember", Summary: "Remove a member", Response: openapi.JSONNamed("Members"),
			Repeat: openapi.RepeatedMemberChange,
		},
	},
}

const probeNote = "A failure is status 503, with the reason in detail."

// clusterRoutes has the routes that monitor and administer the cluster.
var clusterRoutes = map[string]resource{
	"/v1/audit": {http.MethodGet: {
		serve: (*handler).audit, who: administrators, own: stampParameters, takes: append([]string{"before", "limit"}, consistency...),
		doc: openapi.OperationDoc{ID: "listAudit", Summary: "List one page of the audit trail, newest first", Response: openapi.JSONNamed("Audit")},
	}},
	"/v1/survey": {http.MethodGet: {
		serve: (*handler).survey, who: readers,
		doc: openapi.OperationDoc{ID: "surveyMembers", Summary: "Poll every member for its health", Response: openapi.JSONNamed("Survey")},
	}},
	"/v1/load": {http.MethodGet: {
		serve: (*handler).load, who: readers,
		doc: openapi.OperationDoc{ID: "getLoad", Summary: "Poll all members and mirrors for the busiest paths and callers", Response: openapi.JSONNamed("Load")},
	}},
	"/v1/mirrors": {http.MethodGet: {
		serve: (*handler).mirrors, who: readers, takes: []string{"list"},
		doc: openapi.OperationDoc{ID: "listMirrors", Summary: "Poll every member for its mirrors and their lag", Response: openapi.JSONNamed("Mirrors")},
	}},
	"/v1/backup": {http.MethodGet: {
		serve: (*handler).backup, who: administrators, takes: consistency,
		reads: (*call).pathOrRoot,
		doc: openapi.OperationDoc{
			ID: "backup", Summary: "Download a backup of the whole state", Response: map[string]openapi.Media{backupType: {}},
			Note: "If a backup fails part-way, the node breaks the connection, so a response that ends normally is complete.",
		},
	}},
	"/v1/restore": {http.MethodPost: {
		serve: (*handler).restore, who: administrators, takes: []string{"empty", "progress", "dry-run"},
		doc: openapi.OperationDoc{
			ID: "restore", Summary: "Replace the whole state with a backup",
			Note: "The backup may be compressed with gzip. A node accepts one at a time. timeout is the longest time without progress. " +
				"With the parameter progress and Accept: text/event-stream, the response can be a stream of server-sent events. " +
				"The data is a RestoreProgress in progress events, then a WriteResult in an unnamed event or a Problem in error. " +
				"If the stream ends with neither, the outcome is unknown. Without that Accept header, progress arrives in the header Gstate-Progress " +
				"of interim responses with status 102. That does not work behind nginx, which treats a 102 as the final response.",
			Request: map[string]openapi.Media{backupType: {}}, Headers: []string{"If-Match", api.ImportHeader},
			Response: map[string]openapi.Media{jsonwrite.MediaType: {Schema: openapi.Ref("WriteResult")}, api.EventStreamType: openapi.EventsOf("RestoreProgress", "WriteResult", "Problem")[api.EventStreamType]},
		},
	}},
	"/v1/status": {http.MethodGet: {
		serve: (*handler).status, who: readers,
		doc: openapi.OperationDoc{ID: "getStatus", Summary: "Read this node's status", Response: openapi.JSONNamed("Status")},
	}},
	"/v1/members": {
		http.MethodGet: {
			serve: (*handler).members, who: readers,
			doc: openapi.OperationDoc{ID: "listMembers", Summary: "List the members", Response: openapi.JSONNamed("Members")},
		},
		http.MethodPost: {
			serve: (*handler).addMember, who: administrators,
			doc: openapi.OperationDoc{
				ID: "addMember", Summary: "Add a non-voter",
				Request: openapi.JSONOf(openapi.RequestObject(openapi.Schemas{"id": openapi.String, "address": openapi.String}, "id", "address")), Response: openapi.JSONNamed("Members"),
				Repeat: openapi.RepeatedMemberChange,
			},
		},
	},
	"/v1/quotas": {
		http.MethodGet: {
			serve: (*handler).quotas, who: readers,
			countsApart: func(*call) bool { return true },
			doc:         openapi.OperationDoc{ID: "listQuotas", Summary: "List the quotas with their usage", Response: openapi.JSONNamed("Quotas")},
		},
		http.MethodPut: {
			serve: (*handler).setQuota, who: administrators,
			doc: openapi.OperationDoc{
				ID: "setQuota", Summary: "Set the quota of a path or pattern",
				Note:     "The body has either path or pattern. A pattern, such as tenants.*, limits each match separately. An omitted limit is unlimited, and a body without limits deletes the quota.",
				Request:  openapi.JSONOf(openapi.RequestObject(openapi.Schemas{"path": openapi.Ref("Path"), "pattern": openapi.String, "items": openapi.Integer, "bytes": openapi.Integer, "children": openapi.Integer}).WithOneOf("path", "pattern")),
				Response: openapi.JSONNamed("WriteResult"),
			},
		},
	},
	"/v1/settings": {
		http.MethodGet: {
			serve: (*handler).settings, who: readers,
			doc: openapi.OperationDoc{ID: "getSettings", Summary: "Read the cluster-wide settings", Response: openapi.JSONNamed("Settings")},
		},
		http.MethodPut: {
			serve: (*handler).setSettings, who: administrators,
			doc: openapi.OperationDoc{ID: "changeSettings", Summary: "Change the settings that the body names", Request: openapi.JSONNamed("SettingsChange"), Response: openapi.JSONNamed("WriteResult")},
		},
	},
	"/v1/openapi.json": {http.MethodGet: {
		serve: (*handler).openAPI, who: anybody,
		doc: openapi.OperationDoc{ID: "describeAPI", Summary: "Read the OpenAPI description", Response: openapi.JSONOf(&openapi.Schema{Type: "object"})},
	}},
	// The handler omits the metrics that the caller may not see.
	"/metrics": {http.MethodGet: {
		serve: (*handler).metrics, who: callers,
		doc: openapi.OperationDoc{
			ID: "getMetrics", Summary: "Read the metrics in the Prometheus text format", Response: map[string]openapi.Media{"text/plain": {Schema: openapi.String}},
			Permission: "any authenticated caller; read or metrics on the root to see sizes and recipes",
		},
	}},
	"/healthz": {http.MethodGet: {
		serve: (*handler).health, who: anybody,
		doc: openapi.OperationDoc{ID: "checkHealth", Summary: "Check that the node is running", Note: probeNote, Response: openapi.JSONNamed("Health")},
	}},
	"/readyz": {http.MethodGet: {
		serve: (*handler).ready, who: anybody,
		doc: openapi.OperationDoc{ID: "checkReadiness", Summary: "Check that the node can serve writes and linearizable reads", Note: probeNote, Response: openapi.JSONNamed("Health")},
	}},
	// In package service, only these two probes are independent of the service's own checks.
	"/healthz/node": {http.MethodGet: {
		serve: (*handler).health, who: anybody,
		doc: openapi.OperationDoc{ID: "checkNodeHealth", Summary: "Check that the node is running, without the checks of a service that embeds it", Response: openapi.JSONNamed("Health")},
	}},
	"/readyz/node": {http.MethodGet: {
		serve: (*handler).ready, who: anybody,
		doc: openapi.OperationDoc{ID: "checkNodeReadiness", Summary: "Check that the node is ready, without the checks of a service that embeds it", Response: openapi.JSONNamed("Health")},
	}},
}
