package turns_test

import (
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// steadily starts calls of f at a fixed rate, and returns their sorted latencies.
func steadily(perSecond, seconds int, f func(i int)) []time.Duration {
	took := make([]time.Duration, perSecond*seconds)
	together(len(took), func(i int) {
		time.Sleep(time.Duration(i) * time.Second / time.Duration(perSecond))
		took[i] = together(1, func(int) { f(i) })
	})
	slices.Sort(took)
	return took
}

// addAfter returns a transaction that takes the time d, and increments the item of each letter.
func addAfter(d time.Duration, letters string) func(*cluster.Tx) error {
	var paths []tree.Path
	for _, letter := range letters {
		paths = append(paths, tree.Path{string(letter)})
	}
	return func(tx *cluster.Tx) error { time.Sleep(d); return add(paths...)(tx) }
}

func TestWideTransactionsDoNotTieAQuickItemToASlowOne(t *testing.T) {
	for _, spread := range []int{1, 3} {
		inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
			upsert := func(i int, key string, d time.Duration) {
				ref := cluster.NewRef[int](nodes[2-i%spread], tree.Path{key})
				if _, err := ref.Upsert(t.Context(), func(n int, _ bool) (int, error) { time.Sleep(d); return n + 1, nil }); err != nil {
					t.Error(err)
				}
			}
			seconds := tier.Pick(3, 10)
			var quick, wide []time.Duration
			var slow []int
			together(3, func(part int) {
				switch part {
				case 0:
					quick = steadily(100, seconds, func(i int) { upsert(i, "a", 0) })
				case 1:
					slow, _ = loop(12, time.Duration(seconds)*time.Second, func(i int) { upsert(i, "b", 30*ms) })
				case 2:
					wide = steadily(3, seconds, func(i int) { must(t, nodes[2-i%spread], addAfter(0, "ab")) })
				}
			})
			median := quick[len(quick)/2]
			t.Logf("on %d nodes, quick calls take %v (at most %v), wide ones at most %v, and the slow callers complete %v", spread, median, slices.Max(quick), slices.Max(wide), slow)
			if median > 54*ms || slices.Max(wide) > time.Second || slices.Max(slow) > 2*slices.Min(slow) {
				t.Error("want a median within 54 ms, wide calls within 1 s, and shares within a factor of 2")
			}
		})
	}
}

func TestCallersWithOverlappingKeysGetEqualShares(t *testing.T) {
	tier.Long(t)
	for _, keys := range [][]string{{"ab", "ab", "ab", "ab", "bc", "ca"}, {"a", "a", "a", "a", "a", "ba"}} {
		for _, takes := range [][2]time.Duration{{0, 0}, {0, 3 * ms}, {3 * ms, 3 * ms}} {
			inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
				counts, _ := loop(2*len(keys), time.Second, func(i int) { must(t, nodes[i%2], addAfter(takes[i/2%2], keys[i/2])) })
				t.Log(keys, takes, counts)
				if slices.Max(counts) > 2*slices.Min(counts) {
					t.Error("want shares within a factor of 2")
				}
			})
		}
	}
}
