package api

import "time"

// ImportHeader marks a transaction or a restore as an import. Its value names the source, percent-encoded. If the
// request succeeds, the audit trail records the action "data.import".
const ImportHeader = "Gstate-Import"

// Audit is the response to GET /v1/audit: one page of the audit trail.
type Audit struct {
	// Records lists the records, newest first.
	Records []AuditRecord `json:"records"`
	// Next is the "before" parameter of the next page, or 0 if this page is the last.
	Next uint64 `json:"next,omitempty"`
	// Discarded is the number of records that the whole trail has lost to its size limit.
	Discarded uint64 `json:"discarded,omitempty"`
}

// AuditRecord is one administrative action.
type AuditRecord struct {
	// Sequence numbers the records from 1.
	Sequence uint64 `json:"sequence"`
	// Time is the leader's time. Author is the authenticated caller, or else the node that was called. For an
	// action of the cluster itself it starts with "gstate:".
	Time   time.Time `json:"time"`
	Author string    `json:"author"`
	// Action says what was done, such as "member.remove", and Arguments has the details.
	Action    string            `json:"action"`
	Arguments map[string]string `json:"arguments"`
	// Revision is the tree's revision after the action.
	Revision uint64 `json:"revision"`
}
