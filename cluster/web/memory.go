package web

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// listedMemory bounds the heap size of an entry of a listing, without its value.
const listedMemory = 320

// reserveEvaluation waits for the memory to evaluate query on t and to send its result.
func (h *handler) reserveEvaluation(ctx context.Context, c *call, query tree.Query, t *tree.Tree, indexes []tree.Index) error {
	bound := tree.Internals.EvaluateMemory(query, t, h.cfg.MaxQueryWork, indexes...)
	err := c.memory.CheckBound(bound)
	if err == nil {
		err = c.memory.Buffer(ctx, bound)
	}
	// The bound can depend on the size of the whole tree.
	switch {
	case err == nil || c.rights(Read, nil):
		return err
	case errors.Is(err, cluster.ErrBusy):
		return fmt.Errorf("%w: this node had no memory free for the query in time; retry later", cluster.ErrBusy)
	}
	return fmt.Errorf("%w: the query may need more memory than this node has; select less", cluster.ErrTooLarge)
}

// listingMemory bounds the memory of a listing of item with at most limit entries on each of its levels.
func listingMemory(item tree.Item, limit, depth int) int64 {
	entries := min(item.Len(), limit)
	if depth > 1 {
		entries = min(item.Count(), api.MaxListed)
	}
	return int64(entries)*listedMemory + jsonwrite.EscapedBytes*int64(min(entries*maxListedValueBytes, item.Bytes()))
}

// searchMemory bounds the memory of a search of item: the paths of the hits, and one value in lower case.
func searchMemory(item tree.Item, limit int) int64 {
	return int64(min(item.Count()+1, limit))*(64+16*tree.MaxDepth) + 2*int64(min(item.Bytes(), tree.MaxValueBytes))
}
