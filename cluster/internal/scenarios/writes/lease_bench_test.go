//go:build unix

package writes

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkWritesWithTTL measures the CPU time that three nodes together spend on a write of 128 bytes from one
// of 64 writers, with and without a TTL.
func BenchmarkWritesWithTTL(b *testing.B) {
	for _, c := range []struct {
		name string
		keys int
	}{{"overwrite", 10_000}, {"create", 1 << 30}} {
		for _, ttl := range []time.Duration{0, time.Hour} {
			b.Run(fmt.Sprintf("%s/ttl=%v", c.name, ttl), func(b *testing.B) {
				nodes := scenarios.OpenReal(b, 3, nil)
				b.ReportAllocs()
				b.ResetTimer()
				before := scenarios.CPUTime(b)
				share(b, 64, func(w, i int) error {
					key := fmt.Sprintf("key-%08x", uint32(i%c.keys)*2654435761)
					ops := []cluster.Op{cluster.Set(tree.Path{"bench", key}, fmt.Sprintf("%0128d", i))}
					if ttl > 0 {
						ops = append(ops, cluster.Expire(cluster.Written, ttl))
					}
					_, err := nodes[w%len(nodes)].Apply(b.Context(), ops...)
					return err
				})
				b.ReportMetric(float64((scenarios.CPUTime(b)-before).Microseconds())/float64(b.N), "CPU-µs/op")
			})
		}
	}
}

// BenchmarkWriteBesideLeasedItems reports the most CPU time that three nodes together spend during one write,
// while 100,000 leased items are removed, and while they are created again. That includes concurrent work for
// which the write does not wait, such as garbage collection and recording the history.
func BenchmarkWriteBesideLeasedItems(b *testing.B) {
	node := scenarios.OpenReal(b, 3, nil)[0]
	apply := func(ops ...cluster.Op) {
		if _, err := node.Apply(b.Context(), ops...); err != nil {
			b.Error(err)
		}
	}
	create := func() {
		for first := 0; first < 100_000; first += 50 {
			var ops []cluster.Op
			for i := first; i < first+50; i++ {
				ops = append(ops, cluster.Set(tree.Path{"sessions", fmt.Sprint("key-", i)}, i), cluster.Expire(cluster.Written, time.Hour))
			}
			apply(ops...)
		}
	}
	results := map[string][]float64{}
	during := func(name string, work func()) {
		var done atomic.Bool
		var costs []float64
		go func() { work(); done.Store(true) }()
		for i := 0; i == 0 || !done.Load(); i++ {
			before := scenarios.CPUTime(b)
			apply(cluster.Set(tree.Path{"other"}, i))
			costs = append(costs, (scenarios.CPUTime(b)-before).Seconds()*1000)
		}
		slices.Sort(costs)
		for unit, i := range map[string]int{"CPU-ms/": len(costs) - 1, "p99-CPU-ms/": len(costs) * 99 / 100} {
			results[unit+name] = append(results[unit+name], costs[i])
		}
	}
	create()
	for b.Loop() {
		during("removing", func() { apply(cluster.Remove(tree.Path{"sessions"})) })
		during("creating", create)
	}
	for unit, values := range results {
		b.ReportMetric(scenarios.Median(values), unit)
	}
}
