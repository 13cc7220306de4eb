package couch

import (
	"encoding/json"
	"net/http"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// Local documents hold replicators' checkpoints. They appear in no listing or feed and have no history:
// their revision is a counter. They are deleted with their database, because a device whose checkpoint survived
// would not push its documents again.

// localNumber returns the revision counter of a local document, or 0 if it does not exist.
func localNumber(item tree.Item) int64 {
	rev, _ := item.Child(revMember)
	return rev.Value().Int()
}

// localHistory returns the history whose revision is the counter in wire form, such as 0-17.
func localHistory(number int64) history {
	if number == 0 {
		return history{}
	}
	return history{ids: []string{strconv.FormatInt(number, 10)}}
}

func (h *handler) getLocal(c *call) error {
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return err
	}
	item := c.db.beside(t, c.db.local(c.id))
	if !item.Exists() {
		return errMissing
	}
	found := document{id: locals + "/" + c.id, item: item, history: localHistory(localNumber(item))}
	body, err := found.body(c.db, false)
	if err != nil {
		return err
	}
	return c.respond(http.StatusOK, body)
}

func (h *handler) putLocal(c *call) error {
	var body json.RawMessage
	if err := c.readBody(&body); err != nil {
		return err
	}
	own, content, err := c.db.parseMembers(body)
	if err != nil {
		return err
	}
	return h.changeLocal(c, http.StatusCreated, own.Rev, func(t *tree.Tree, number int64) (operations []cluster.Op) {
		root, _ := t.Get(c.db.path)
		if root.Kind() == tree.Null { // also if it is missing
			operations = append(operations, cluster.Set(c.db.path, map[string]any{}))
		}
		content[revMember] = tree.IntValue(number)
		return append(operations, cluster.Set(c.db.local(c.id), tree.ObjectValue(content)), cluster.KeepWhile(c.db.locals(), c.db.path))
	})
}

func (h *handler) deleteLocal(c *call) error {
	return h.changeLocal(c, http.StatusOK, c.query.Get("rev"), func(*tree.Tree, int64) []cluster.Op { return nil })
}

// changeLocal writes the next revision of a local document, if revision matches the current one, and
// responds with status. change returns the operations that follow the removal of the current revision.
func (h *handler) changeLocal(c *call, status int, revision string, change func(t *tree.Tree, number int64) []cluster.Op) error {
	if err := c.require(web.Write, c.db.path); err != nil {
		return err
	}
	for {
		t, err := h.node.Read(c.ctx)
		if err != nil {
			return err
		}
		if err := c.permit.Confirm(); err != nil {
			return err
		}
		number := localNumber(c.db.beside(t, c.db.local(c.id)))
		if revision != localHistory(number).revision() {
			return errConflict
		}
		write := cluster.Transaction{
			If:   []cluster.Condition{unchanged(t, c.db.local(c.id))},
			Then: append([]cluster.Op{cluster.Delete(c.db.local(c.id))}, change(t, number+1)...),
		}
		err = h.checkQuotaBeside(t, c.db, c.db.locals(), &write)
		if err != nil {
			return err
		}
		err = c.db.access.decide(c.ctx, h.node, write)
		if isStale(err) {
			continue // this or another local document has changed
		} else if err != nil {
			return err
		}
		return c.respond(status, writeResult{OK: true, ID: locals + "/" + c.id, Rev: localHistory(number + 1).revision()})
	}
}

// Local documents are stored beside their database and not inside it: a replicator writes
// a checkpoint whenever the database's sequence advances, so a checkpoint must not advance
// it. The state machine therefore does not count them toward the database's quota, and
// the handler does.

// checkQuotaBeside returns a *cluster.QuotaError if write would make the item at path, which is
// outside the database, grow beyond what the database's quota has left. If there is such a quota,
// checkQuotaBeside also makes write conditional on that item.
func (h *handler) checkQuotaBeside(t *tree.Tree, db database, path tree.Path, write *cluster.Transaction) error {
	use := h.node.QuotaAt(db.path)
	if use.Quota == (cluster.Quota{}) {
		return nil
	}
	next, _, err := write.Try(t)
	if err != nil {
		return err
	}
	write.If = append(write.If, unchanged(t, path))
	before, _ := t.Get(path)
	after, _ := next.Get(path)
	switch items, size := use.Usage.Items+uint64(after.Count()), use.Usage.Bytes+uint64(after.Bytes()); {
	case after.Count() > before.Count() && 0 < use.Quota.Items && use.Quota.Items < items:
		return &cluster.QuotaError{Path: db.path, What: "items", Would: items, Limit: use.Quota.Items}
	case after.Bytes() > before.Bytes() && 0 < use.Quota.Bytes && use.Quota.Bytes < size:
		return &cluster.QuotaError{Path: db.path, What: "bytes", Would: size, Limit: use.Quota.Bytes}
	}
	return nil
}
