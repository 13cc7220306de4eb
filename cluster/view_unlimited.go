package cluster

import (
	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// unlimitedResult is a view's own result while its query exceeds tree.MaxAfreshWork. That limit protects the
// goroutine that updates all watches. A view cannot report an error, so the caller of Get does the work instead.
type unlimitedResult struct {
	// result is that of the query at revision. It and job are nil while the query is within the limit.
	result   *watch.LastResult
	revision uint64
	job      *account.Job
}

// update returns the result of query for t.
func (u *unlimitedResult) update(memory *account.Account, query tree.Query, t *tree.Tree) *watch.LastResult {
	if u.result == nil {
		u.job = memory.Begin()
	} else if watch.UnchangedSince(t, tree.Internals.ResultReads(u.result.Load()), u.revision) {
		return u.result
	}
	result := tree.Internals.UnlimitedResult(query, t)
	structure, value := tree.Internals.MemoryOfResult(result)
	u.job.Record(account.Watches, structure+value)
	u.job.Pin(true)
	u.result, u.revision = watch.NewLastResult(result), t.Revision()
	return u.result
}

// release drops the result, if there is one.
func (u *unlimitedResult) release() {
	u.job.End()
	*u = unlimitedResult{}
}
