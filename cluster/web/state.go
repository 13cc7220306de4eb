package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

func (h *handler) get(ctx context.Context, c *call) error {
	t, err := h.readFor(ctx, c, tree.Subtree(c.path))
	if err != nil {
		return err
	}
	item, ok := t.Get(c.path)
	if !ok {
		return &cluster.Error{Operation: "get", Path: c.path, Revision: t.Revision(), Err: cluster.ErrNotFound}
	}
	if err := c.checkItemRead(t, item); err != nil {
		return err
	}
	ttl := h.ttl(c, c.path)
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"revision":`).Number(t.Revision()).Text(`,"value":`).Value(item)
		j.Text(`,"modified":`).Number(item.Newest()).Text(`,"version":`).Number(item.Version())
		if ttl > 0 {
			j.Text(`,"ttl":`).Small(ttl)
		}
		if c.children {
			writeChildren(j.Text(`,"children":`), item)
		}
		j.Text("}")
	})
}

// read returns a tree with the requested consistency. It fails on a stopped node, whose tree would
// silently become stale.
func (h *handler) read(ctx context.Context, o options) (*tree.Tree, error) {
	if err := h.stoppedErr(); err != nil {
		return nil, err
	}
	if o.linearizable && o.batch != nil {
		return o.batch.read(ctx, h.node)
	}
	if o.linearizable {
		t, err := h.node.Read(ctx)
		if err != nil || t.Revision() >= o.revision {
			return t, err
		}
	}
	return h.awaitRevision(ctx, o.revision)
}

// set merges the body into the item at the path or overwrites the item, as the parameters say.
func (h *handler) set(ctx context.Context, c *call) error {
	switch {
	case c.replace:
		return h.store(ctx, c, http.StatusOK, cluster.Replace)
	case c.merge == nil:
		return h.plainPut(ctx, c)
	case *c.merge:
		return h.store(ctx, c, http.StatusOK, cluster.Set)
	}
	return h.store(ctx, c, http.StatusOK, cluster.Put)
}

// insert creates an item from the body. The path must not exist.
func (h *handler) insert(ctx context.Context, c *call) error {
	value, err := c.readValue(ctx)
	if err != nil {
		return err
	}
	return h.write(ctx, c, http.StatusCreated, cluster.Insert(c.path, value), c.declareInsertedLock(value)...)
}

// update merges the body into the item at the path, which must exist. The body's media type selects
// the merge rules.
func (h *handler) update(ctx context.Context, c *call) error {
	if requestparse.IsMergePatch(c.r) {
		return h.mergePatch(ctx, c)
	}
	return h.store(ctx, c, http.StatusOK, cluster.Update)
}

// remove deletes the item at the path, which must exist.
func (h *handler) remove(ctx context.Context, c *call) error {
	return h.write(ctx, c, http.StatusOK, cluster.Remove(c.path))
}

// store commits operation with the request body as its value.
func (h *handler) store(ctx context.Context, c *call, status int, operation func(tree.Path, any) cluster.Op) error {
	value, err := c.readValue(ctx)
	if err != nil {
		return err
	}
	return h.write(ctx, c, status, operation(c.path, value))
}

func (c *call) readValue(ctx context.Context) (tree.Value, error) {
	body, err := c.readBody(ctx)
	if err != nil {
		return tree.Value{}, err
	}
	value, err := tree.ParseJSON(body)
	if err != nil {
		return value, fmt.Errorf("body: %w", textfile.LocateJSONError(body, err))
	}
	return value, nil
}

// write commits operation with the request's conditions and lifetime parameters, followed by more.
func (h *handler) write(ctx context.Context, c *call, status int, operation cluster.Op, more ...cluster.Op) error {
	conditions, lifetimes, err := h.writeOptions(ctx, c)
	if err != nil {
		return err
	}
	transaction := cluster.Transaction{If: conditions, Then: slices.Concat([]cluster.Op{operation}, lifetimes, more)}
	result, err := h.commit(ctx, c, transaction)
	if err != nil {
		return err
	}
	// This is api.WriteResult, at a fraction of the cost of encoding/json.
	text := append(strconv.AppendUint(append(make([]byte, 0, 40), `{"revision":`...), result.Revision, 10), "}\n"...)
	writeHeader(c.w, status, jsonwrite.MediaType, len(text))
	_, _ = c.w.Write(text)
	return nil
}

// writeOptions returns the conditions and the lifetime operations that a request adds to its write.
func (h *handler) writeOptions(ctx context.Context, c *call) (conditions []cluster.Condition, lifetimes []cluster.Op, err error) {
	conditions, err = h.conditionsOf(ctx, c.r.Header, c.path)
	if err != nil {
		return nil, nil, err
	}
	if c.held != nil {
		conditions = append(conditions, *c.held)
	}
	lifetimes, err = c.lifetimeOps(c.path)
	return conditions, lifetimes, err
}

// writeChildren writes the metadata of all children as an array, in key order. The field
// "modified" is the newest revision at or below the child, as If-Match expects it.
func writeChildren(j *jsonwrite.Writer, item tree.Item) {
	j.Text("[")
	separator := ""
	for key, child := range item.Children() {
		j.Text(separator).Text(`{"key":`).Quoted(key).Text(`,"created":`).Number(child.Created())
		j.Text(`,"modified":`).Number(child.Newest()).Text(`,"version":`).Number(child.Version()).Text("}")
		separator = ","
		if j.Err() != nil {
			return
		}
	}
	j.Text("]")
}
