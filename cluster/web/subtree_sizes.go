package web

import (
	"context"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/resources/sizes"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// sizes serves the memory of an item and of its largest descendants.
func (h *handler) sizes(ctx context.Context, c *call) error {
	path := c.pathOrRoot()
	t, err := h.readFor(ctx, c, tree.Subtree(path))
	if err != nil {
		return err
	}
	item, exists := t.Get(path)
	if !exists {
		return &cluster.Error{Operation: "measure", Path: path, Revision: t.Revision(), Err: cluster.ErrNotFound}
	}
	depth := c.depth
	if !c.r.URL.Query().Has("depth") {
		depth = 1
	}
	// The text of a path exists only while it is written, so an entry holds just the headers of its keys.
	if err := c.memory.Buffer(ctx, int64(min(item.Count(), MaxListed))*int64(listedMemory+16*(len(path)+depth))); err != nil {
		return err
	}
	root := &ranked{Subtree: sizes.Of(path, item)}
	if err := root.expand(ctx, len(path)+depth, c.limit); err != nil {
		return err
	}
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		root.write(j.Text(`{"revision":`).Number(t.Revision()).Text(","))
	})
}

// ranked is a subtree with its largest children.
type ranked struct {
	sizes.Subtree
	children []*ranked
	omitted  int
}

// expand lists at most limit children of each item, breadth-first, down to paths of maxKeys keys. It lists
// at most MaxListed items in all.
func (r *ranked) expand(ctx context.Context, maxKeys, limit int) error {
	remaining := MaxListed
	for queue := []*ranked{r}; len(queue) > 0 && len(queue[0].Path) < maxKeys && ctx.Err() == nil; queue = queue[1:] {
		next := queue[0]
		for _, child := range next.Largest(min(limit, remaining)) {
			next.children = append(next.children, &ranked{Subtree: child})
		}
		next.omitted = next.Item.Len() - len(next.children)
		remaining -= len(next.children)
		queue = append(queue, next.children...)
	}
	return context.Cause(ctx)
}

// write writes r as an api.Subtree, without the opening brace.
func (r *ranked) write(j *jsonwrite.Writer) {
	s := subtreeOf(r.Subtree)
	j.Text(`"path":`).Small(s.Path).Text(`,"key":`).Small(s.Key)
	j.Text(`,"memory":`).Number(uint64(s.Memory)).Text(`,"items":`).Number(uint64(s.Items))
	if len(r.children) > 0 {
		jsonwrite.List(j.Text(`,"children":`), r.children, func(child *ranked) { child.write(j.Text("{")) })
	}
	if r.omitted > 0 {
		j.Text(`,"omitted":`).Number(uint64(r.omitted))
	}
	j.Text("}")
}

func subtreeOf(s sizes.Subtree) api.Subtree {
	return api.Subtree{Path: s.Path.String(), Key: s.Item.Key(), Memory: s.Memory, Items: int64(s.Item.Count())}
}

// memoryWarning returns the largest subtrees if the state is close to its limit, and otherwise nil.
func (h *handler) memoryWarning(usage api.Memory) *api.MemoryWarning {
	if usage.Limit <= 0 || cluster.Memory(usage).Share() < memory.WarningShare {
		return nil
	}
	warning := &api.MemoryWarning{Largest: []api.Subtree{}}
	for _, s := range sizes.Summary(h.node.Tree()) {
		warning.Largest = append(warning.Largest, subtreeOf(s))
	}
	return warning
}
