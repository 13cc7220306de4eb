//go:build unix

package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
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
				nodes := openReal(b, 3, nil)
				b.ReportAllocs()
				b.ResetTimer()
				before := processorTime(b)
				share(b, 64, func(w, i int) error {
					key := fmt.Sprintf("key-%08x", uint32(i%c.keys)*2654435761)
					ops := []cluster.Op{cluster.Set(path("bench", key), fmt.Sprintf("%0128d", i))}
					if ttl > 0 {
						ops = append(ops, cluster.Expire(cluster.Written, ttl))
					}
					_, err := nodes[w%len(nodes)].Apply(b.Context(), ops...)
					return err
				})
				b.ReportMetric(float64((processorTime(b)-before).Microseconds())/float64(b.N), "CPU-µs/op")
			})
		}
	}
}
