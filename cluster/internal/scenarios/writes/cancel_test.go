package writes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestWritesKeepTheirValuesWhileCallersLeave has callers time out at every stage of a write, while other writes
// reuse the node's buffers.
func TestWritesKeepTheirValuesWhileCallersLeave(t *testing.T) {
	const writers, writes = 24, 30
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		key := func(w, i int) string { return fmt.Sprintf("%d-%d", w, i) }
		value := func(w, i int) string { return strings.Repeat(key(w, i), 1+w*i%50) }
		var results [writers][writes]error
		var all sync.WaitGroup
		for w := range writers {
			node := v.Nodes[v.Peers[w%3].ID]
			all.Go(func() {
				for i := range writes {
					ctx, cancel := context.WithTimeout(t.Context(), 100*time.Microsecond<<((w+i)%15))
					_, results[w][i] = node.Insert(ctx, tree.Path{"keys", key(w, i)}, value(w, i))
					cancel()
					time.Sleep(50 * time.Millisecond)
				}
			})
		}
		time.Sleep(300 * time.Millisecond)
		v.Net.Isolate(leader)
		time.Sleep(3 * time.Second)
		v.Net.HealAll()
		all.Wait()
		v.Converged()
		var acknowledged, unknown int
		for w := range writers {
			for i, err := range results[w] {
				item, exists := v.Nodes["a"].Tree().Get(tree.Path{"keys", key(w, i)})
				switch {
				case exists && !item.Value().Equal(tree.StringValue(value(w, i))):
					t.Errorf("%s has the value %v", key(w, i), item.Value())
				case errors.Is(err, cluster.ErrOutcomeUnknown):
					unknown++
				case exists != (err == nil):
					t.Errorf("%s: exists is %v after the result %v", key(w, i), exists, err)
				case exists:
					acknowledged++
				}
			}
		}
		if acknowledged < writers || unknown == 0 {
			t.Errorf("%d writes were acknowledged, and %d had an unknown outcome", acknowledged, unknown)
		}
	})
}
