package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// resolveTime replaces the request's time, if it has one, with the revision of that time.
func (h *handler) resolveTime(ctx context.Context, c *call) (err error) {
	if c.at == nil {
		return nil
	}
	c.revision, err = h.node.RevisionAt(ctx, *c.at)
	return err
}

// readFor returns the tree that the request asks for, after checking that the caller may read
// the query's path. A past tree is complete only where the query reads it.
func (h *handler) readFor(ctx context.Context, c *call, query tree.Query) (*tree.Tree, error) {
	if err := c.require(Read, query.Path()); err != nil {
		return nil, err
	}
	if c.exact {
		err := c.requireHistory(query.Path())
		if err != nil {
			return nil, err
		}
	}
	if err := h.resolveTime(ctx, c); err != nil {
		return nil, err
	}
	if t := h.pinnedTree(c, query); t != nil {
		return t, nil
	}
	t, err := h.read(ctx, c.options)
	if err != nil || !c.exact || t.Revision() == c.revision {
		return t, err
	}
	return h.node.TreeAt(ctx, c.revision, query)
}

// Limits of a page of history, in bytes of JSON.
const (
	maxHistoryValueBytes  = 16 << 10 // an item's whole old or new value
	maxHistoryChangeBytes = 64 << 10 // the differences of one revision
	maxHistoryPageBytes   = 1 << 20  // the page ends with the revision that exceeds this
	// changeOverheadBytes covers the field names and punctuation of one difference.
	changeOverheadBytes = len(`{"path":"","old":,"new":},`)
	// summaryOverheadBytes covers a summary, apart from its path.
	summaryOverheadBytes = len(`{"path":"","old_items":1000000,"new_items":1000000,"old_children":100000,"new_children":100000},`)
	// pageGrowth is the memory of a page and its encoding, as a multiple of that size.
	pageGrowth = 6
)

// maxHistoryExamined is the number of changes after which a page ends, however few of them a filter has selected.
const maxHistoryExamined = 2 * MaxListed

// history serves one page of an item's changes, newest first. As in a get, links are not followed,
// so permission on the path covers the whole response.
func (h *handler) history(ctx context.Context, c *call) error {
	path := c.pathOrRoot()
	if err := c.require(Read, path); err != nil {
		return err
	}
	if !c.asksOnlySizes() {
		err := c.requireHistory(path)
		if err != nil {
			return err
		}
	}
	if c.limit == 0 {
		return requestparse.Invalid("limit 0 is not an integer from 1 to %d", MaxListed)
	}
	filter, err := parseStampFilter(c.r.URL.Query())
	if err != nil {
		return err
	}
	// A client that pages through another node must not miss what that node has yet to apply.
	if c.before > 0 {
		c.revision = max(c.revision, c.before-1)
	}
	current, err := h.read(ctx, c.options)
	if err != nil {
		return err
	}
	page, size, reserved := api.History{Changes: []api.ItemChange{}}, 0, 0
	examined, reached := 0, uint64(0)
	for change, err := range h.node.History(ctx, path, c.before) {
		if more := size*pageGrowth - reserved; err == nil && more >= account.SmallJob {
			err, reserved = account.JobOf(ctx).Reserve(ctx, account.History, int64(more)), reserved+more
		}
		if examined > 0 && errors.Is(err, context.DeadlineExceeded) {
			// The search for an older change can be long, and must not withhold the newer ones.
			page.Next = reached
			break
		} else if err != nil {
			return err
		}
		if change.Time.Before(filter.since) {
			break // times never decrease
		}
		examined, reached = examined+1, change.Revision
		if filter.hasAuthor(change.Author) {
			entry, bytes := itemChangeOf(path, change)
			page.Changes, size = append(page.Changes, entry), size+bytes
		}
		if len(page.Changes) == c.limit || size > maxHistoryPageBytes || examined == maxHistoryExamined {
			page.Next = change.Revision
			break
		}
	}
	item, _ := current.Get(path)
	page.ItemBytes, page.MaxChangeBytes = tree.Internals.EncodedBytes(item), h.node.HistoryLimit()
	page.Oldest = h.node.Status().Remembered
	// The changes may come from another member. A cluster that began with a restore has no revision before that.
	if n := len(page.Changes); n > 0 {
		if last := page.Changes[n-1]; last.Revision != page.Oldest || !slices.Contains(last.Reasons, "restore") {
			page.Oldest = min(page.Oldest, last.Revision-1)
		}
	}
	return respond(c.w, http.StatusOK, page)
}

// asksOnlySizes reports whether a request for the history is for the part before revision 1, which is empty.
// The response has only the present sizes.
func (c *call) asksOnlySizes() bool { return c.before == 1 }

// itemChangeOf returns the JSON form of a change, and its approximate size.
func itemChangeOf(item tree.Path, change cluster.ItemChange) (entry api.ItemChange, size int) {
	entry = api.ItemChange{Revision: change.Revision, Reasons: append([]string{}, change.Reasons.List()...), Changes: []api.Change{}}
	entry.Time, entry.Author = change.Time, change.Author
	size = len(entry.Author)
	for delta := range listedDifferences(change.Old, change.New, item) {
		entries, deleted := deletedBy(delta)
		if size+changeOverheadBytes >= maxHistoryChangeBytes {
			entry.Omitted++
			entry.OmittedEntries += entries
			entry.OmittedDeleted += deleted
			continue
		}
		path := delta.Path.String()
		overhead := changeOverheadBytes + len(path)
		left := maxHistoryChangeBytes - size - overhead
		before, beforeFits := jsonWithin(delta.Old, left)
		after, afterFits := jsonWithin(delta.New, left-len(before))
		if !beforeFits || !afterFits {
			entry.Omitted++
			if left > 0 {
				entry.Summaries = append(entry.Summaries, api.ChangeSummary{
					Path: path, OldItems: itemCount(delta.Old), NewItems: itemCount(delta.New), OldChildren: delta.Old.Len(), NewChildren: delta.New.Len(),
				})
				size += summaryOverheadBytes + len(path)
			} else {
				entry.OmittedEntries += entries
				entry.OmittedDeleted += deleted
			}
			continue
		}
		entry.Changes = append(entry.Changes, api.Change{Path: path, Old: before, New: after})
		size += overhead + len(before) + len(after)
	}
	before, beforeFits := jsonWithin(change.Old, maxHistoryValueBytes)
	after, afterFits := jsonWithin(change.New, maxHistoryValueBytes)
	entry.Large = !beforeFits || !afterFits
	if !entry.Large {
		entry.Old, entry.New = before, after
	}
	return entry, size + len(entry.Old) + len(entry.New)
}

// jsonWithin returns the JSON of an item, unless it has more than limit bytes. An item that does not
// exist has no JSON, and fits.
func jsonWithin(item tree.Item, limit int) (text json.RawMessage, ok bool) {
	if !item.Exists() || limit <= 0 {
		return nil, !item.Exists()
	}
	return jsonwrite.Within(item, limit)
}

// compact discards the history before the revision in the body.
func (h *handler) compact(ctx context.Context, c *call) error {
	body, err := c.readUnconditional(ctx, []string{"revision"})
	if err != nil {
		return err
	}
	revision, err := body.Revision("revision")
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	if err := h.node.CompactHistory(ctx, revision); err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, api.Compaction{Oldest: max(revision, h.node.Status().Remembered)})
}
