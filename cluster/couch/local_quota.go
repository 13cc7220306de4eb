package couch

import (
	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Local documents are stored beside their database and not inside it: a replicator writes
// a checkpoint whenever the database's sequence advances, so a checkpoint must not advance
// it. The state machine therefore does not count them toward the database's quota, and
// the handler does.

// quotaLister is implemented by [cluster.Node].
type quotaLister interface {
	Quotas() []cluster.QuotaUse
}

// checkLocalQuota returns a *cluster.QuotaError if write would make the local documents
// of a database grow beyond what the database's quota has left. If there is such a quota,
// checkLocalQuota also makes write conditional on the local documents that it counted.
func (h *handler) checkLocalQuota(t *tree.Tree, db database, write *cluster.Transaction) error {
	node, ok := h.node.(quotaLister)
	if !ok {
		return nil
	}
	for _, use := range node.Quotas() {
		if !use.Path.Equal(db.path) {
			continue
		}
		next, _, err := write.Try(t)
		if err != nil {
			return err
		}
		write.If = append(write.If, unchanged(t, db.locals()))
		before, _ := t.Get(db.locals())
		after, _ := next.Get(db.locals())
		switch items, size := use.Usage.Items+uint64(after.Count()), use.Usage.Bytes+uint64(after.Bytes()); {
		case after.Count() > before.Count() && 0 < use.Quota.Items && use.Quota.Items < items:
			return &cluster.QuotaError{Path: db.path, What: "items", Would: items, Limit: use.Quota.Items}
		case after.Bytes() > before.Bytes() && 0 < use.Quota.Bytes && use.Quota.Bytes < size:
			return &cluster.QuotaError{Path: db.path, What: "bytes", Would: size, Limit: use.Quota.Bytes}
		}
	}
	return nil
}
