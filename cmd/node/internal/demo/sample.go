package demo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/tree"
)

const (
	// sampleItems and samplePause make the scenario last 2 s.
	sampleItems = 8
	samplePause = 250 * time.Millisecond

	// sampleQuery selects the keys of all items.
	sampleQuery = `{"items":{"_":"$key"}}`
)

// sampleResult is one result received by the watching node.
type sampleResult struct {
	revision uint64
	// keys are the item keys in tree order, which is also chronological.
	keys []string
	// err is set only in the last value, and is why the watch ended.
	err error
}

// sample runs the example of the original GState: one node inserts items.<time> while another
// watches the keys. It returns when the watcher has seen all items. Intermediate results may be
// skipped.
func (s *demoCluster) sample(ctx context.Context) error {
	writer, watcher := s.nodes[0], s.nodes[2]
	s.title("One node writes, another watches")
	s.printf("Node %s keeps inserting items.<time>; each write creates the next revision of the tree.", writer.id)
	s.printf("Node %s watches the query %s, which selects the keys of all "+
		"items. It receives the current result, then each new result.", watcher.id, sampleQuery)
	ctx, cancel := context.WithCancel(ctx)
	results := watcher.watchSample(ctx)
	defer func() {
		cancel()
		for range results { // wait for the watch goroutine to exit
		}
	}()
	var inserted []string
	var last sampleResult
	due := time.NewTicker(samplePause)
	defer due.Stop()
	late := time.After(sampleItems*samplePause + callTimeout)
	for len(inserted) < sampleItems || len(last.keys) < len(inserted) {
		select {
		case <-due.C:
			if len(inserted) == sampleItems {
				continue // only the watcher's results are outstanding
			}
			key := strconv.FormatInt(time.Now().UnixMilli(), 10) // sorts numerically
			revision, err := writer.client.Insert(ctx, tree.Path{"items", key}, map[string]any{"by": writer.id})
			if err != nil {
				return fmt.Errorf("insert of items.%s: %w", key, err)
			}
			s.printf("%s inserts items.%s at revision %d", writer.id, key, revision)
			inserted = append(inserted, key)
		case seen := <-results: // closed when ctx is done
			if err := cmp.Or(seen.err, ctx.Err()); err != nil {
				return err
			}
			s.printf("%s sees revision %d, keys: %d", watcher.id, seen.revision, len(seen.keys))
			if seen.revision < last.revision || len(seen.keys) < len(last.keys) {
				s.check(false, "a watch never returns to an older result")
			}
			last = seen
		case <-late:
			return fmt.Errorf("node %s saw %d items, but %d were inserted",
				watcher.id, len(last.keys), len(inserted))
		}
	}
	s.check(slices.Equal(inserted, last.keys), "node %s saw all %d items, in order", watcher.id, len(inserted))
	return nil
}

// watchSample watches sampleQuery in a goroutine, which closes the channel when ctx is done. The node
// coalesces results while the receiver is slow.
func (i *demoNode) watchSample(ctx context.Context) <-chan sampleResult {
	results := make(chan sampleResult)
	go func() {
		defer close(results)
		query, _ := tree.ParseQuery([]byte(sampleQuery)) // a valid constant
		for event, err := range i.client.WatchQuery(ctx, query) {
			var result struct{ Items []string }
			if err == nil {
				err = event.Decode(&result)
			}
			select {
			case results <- sampleResult{event.Revision, result.Items, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return results
}
