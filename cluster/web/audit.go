package web

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// stampParameters describes the parameters of a stampFilter.
var stampParameters = map[string]openapi.ParameterDoc{
	"since":  {Schema: openapi.String, Text: "List only entries from this time on: RFC 3339, or a duration ago such as 10m."},
	"author": {Schema: openapi.String, Text: "List only the entries of exactly this author."},
}

// stampFilter selects entries of the history or the audit trail. The zero value selects all.
type stampFilter struct {
	since  time.Time
	author string
}

func parseStampFilter(query url.Values) (f stampFilter, err error) {
	f.author = query.Get("author")
	if f.author == "" && query.Has("author") {
		return f, requestparse.Invalid("parameter author is empty; omit it to list all authors")
	}
	if query.Has("since") {
		f.since, err = api.ParseTime(query.Get("since"), time.Now())
		if err != nil {
			return f, requestparse.Invalid("since %.40q: %v", query.Get("since"), err)
		}
	}
	return f, nil
}

func (f stampFilter) hasAuthor(author string) bool { return f.author == "" || f.author == author }

// auditRecordMemory is about the most memory that a record and its JSON take.
const auditRecordMemory = 4 << 10

// audit serves one page of the audit trail, newest first.
func (h *handler) audit(ctx context.Context, c *call) error {
	filter, err := parseStampFilter(c.r.URL.Query())
	if err != nil {
		return err
	}
	if c.limit == 0 {
		return requestparse.Invalid("limit 0 is not an integer from 1 to %d", MaxListed)
	}
	if _, err := h.read(ctx, c.options); err != nil {
		return err
	}
	if err := account.JobOf(ctx).Reserve(ctx, account.History, int64(c.limit)*auditRecordMemory); err != nil {
		return err
	}
	page, newest, err := auditPage(h.node, filter, c.before, c.limit)
	if err == nil && c.before > newest+1 {
		// A client that pages through another node must not miss what this node has yet to apply.
		_, err = h.node.Read(ctx)
		if err == nil {
			page, _, err = auditPage(h.node, filter, c.before, c.limit)
		}
	}
	if err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, page)
}

// auditPage returns a page, and the sequence number of the trail's newest record.
func auditPage(node Backend, filter stampFilter, before uint64, limit int) (page api.Audit, newest uint64, _ error) {
	records, err := node.Audit(0)
	if err != nil {
		return page, 0, err
	}
	page.Records = []api.AuditRecord{}
	kept := uint64(0)
	for r := range records {
		switch newest, kept = max(newest, r.Sequence), kept+1; {
		case before > 0 && r.Sequence >= before, r.Time.Before(filter.since), !filter.hasAuthor(r.Author):
		case len(page.Records) == limit:
			page.Next = page.Records[limit-1].Sequence
		default:
			page.Records = append(page.Records, api.AuditRecord(r))
		}
	}
	page.Discarded = newest - kept
	return page, newest, nil
}

// withImport returns a context that records the request's write as an import, if the caller has marked it as one.
// Only the source is the caller's claim. The path is the common ancestor of all that the transaction writes.
func (c *call) withImport(ctx context.Context, transaction cluster.Transaction) context.Context {
	source := c.r.Header.Get(api.ImportHeader)
	if source == "" {
		return ctx
	}
	if decoded, err := url.PathUnescape(source); err == nil {
		source = decoded
	}
	var common tree.Path
	_, writes := transaction.Access()
	for i, path := range writes {
		if i == 0 {
			common = path
		}
		for !path.HasPrefix(common) {
			common = common[:len(common)-1]
		}
	}
	return cluster.WithAudit(ctx, "data.import", map[string]string{"path": common.String(), "source": source})
}
