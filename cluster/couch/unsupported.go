package couch

import (
	"slices"
	"strings"
)

// CouchDB's endpoints that the handler does not serve, at the root and below a database. Without these lists,
// a request for one of them would be rejected as an invalid database name or document ID.
var (
	unsupportedOfServer = []string{
		"_active_tasks", "_all_dbs", "_cluster_setup", "_config", "_db_updates", "_dbs_info", "_log", "_membership", "_node",
		"_nouveau_analyze", "_replicate", "_reshard", "_scheduler", "_search_analyze", "_session", "_stats", "_up", "_utils", "_uuids",
	}
	unsupportedOfDatabase = []string{
		"_compact", "_design_docs", "_explain", "_find", "_index", "_local_docs", "_missing_revs", "_nouveau_cleanup", "_partition", "_purge",
		"_purged_infos_limit", "_revs_limit", "_search_cleanup", "_security", "_shards", "_sync_shards", "_temp_view", "_view_cleanup",
	}
)

// checkSupported returns an error if the segments of a URL path name a feature of CouchDB that the handler lacks.
func checkSupported(segments []string) error {
	const text = "The endpoint %.60s is not supported."
	switch {
	case slices.Contains(unsupportedOfServer, segments[0]):
		return badRequest(text, segments[0])
	case len(segments) == 1:
		return nil
	case slices.Contains(unsupportedOfDatabase, segments[1]):
		return badRequest(text, segments[1])
	case len(segments) == 2:
		return nil
	case segments[1] == "_design": // clients expect 404 for a design document that they have yet to create
		return notFound("Design documents and views are not supported.")
	case endpoints[segments[1]] != nil:
		return notFound(text, strings.Join(segments[1:], "/"))
	case !strings.HasPrefix(segments[1], "_"):
		return notFound("Attachments are not supported. In a document's ID, write a slash as %%2F.")
	}
	return nil
}
