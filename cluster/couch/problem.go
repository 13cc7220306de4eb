package couch

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
)

// refusal is an error in CouchDB's format: a machine-readable code and a human-readable reason.
type refusal struct {
	status int
	Code   string `json:"error"`
	Reason string `json:"reason"`
}

func (r *refusal) Error() string { return r.Reason }

var (
	errConflict = &refusal{http.StatusConflict, "conflict", "Document update conflict."}
	errMissing  = &refusal{http.StatusNotFound, "not_found", "missing"}
	errDeleted  = &refusal{http.StatusNotFound, "not_found", "deleted"}
	errMethod   = &refusal{http.StatusMethodNotAllowed, "method_not_allowed", "Method not allowed for this resource."}
	errResource = &refusal{http.StatusNotFound, "not_found", "No such resource."}
	errFeeds    = &refusal{http.StatusTooManyRequests, "too_many_requests", "Too many feeds are open."}
	errExists   = &refusal{http.StatusPreconditionFailed, "file_exists", "The database could not be created, the file already exists."}
)

func badRequest(format string, args ...any) error {
	return &refusal{http.StatusBadRequest, "bad_request", fmt.Sprintf(format, args...)}
}

func forbidden(format string, args ...any) error {
	return &refusal{http.StatusForbidden, "forbidden", fmt.Sprintf(format, args...)}
}

// refusalOf converts err to CouchDB's format. It uses the status from package web and CouchDB's name for
// that status.
func refusalOf(err error) *refusal {
	if told, ok := errors.AsType[*refusal](err); ok {
		return told
	}
	status := web.StatusOf(err)
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		return &refusal{status, "outcome_unknown", err.Error()}
	}
	switch status {
	case http.StatusPreconditionFailed:
		return &refusal{http.StatusConflict, "conflict", err.Error()}
	case http.StatusRequestEntityTooLarge:
		return &refusal{status, "too_large", err.Error()}
	case http.StatusGatewayTimeout:
		return &refusal{status, "timeout", err.Error()}
	}
	return &refusal{status, strings.ReplaceAll(strings.ToLower(http.StatusText(status)), " ", "_"), err.Error()}
}
