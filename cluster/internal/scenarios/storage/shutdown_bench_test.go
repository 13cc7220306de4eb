//go:build linux

package storage

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkCleanRestart reports the CPU time of a stop and a start, with Close and then with Shutdown, for
// a snapshot of some records that is followed by a log of overwrites.
func BenchmarkCleanRestart(b *testing.B) {
	type record struct {
		Name, Email, City, Role string
		Age, Score, Created     int
		Active                  bool
	}
	for _, c := range []struct{ records, overwrites, writers int }{
		{30_000, 2000, 1}, {30_000, 6000, 1}, {30_000, 16_000, 1}, {250_000, 20_000, 250}, {250_000, 50_000, 250},
	} {
		b.Run(fmt.Sprintf("records=%d/overwrites=%d", c.records, c.overwrites), func(b *testing.B) {
			var node *cluster.Node
			dir, version := b.TempDir(), 0
			start := func() {
				node = scenarios.Must(cluster.Open(b.Context(), cluster.Config{Dev: true, Dir: dir}))
				scenarios.Must(node.Read(b.Context()))
			}
			write := func(count, writers int) {
				version++
				var all sync.WaitGroup
				for first := range writers {
					all.Go(func() {
						for i := first; i < count; i += writers {
							n := i + version
							value := record{fmt.Sprint("User Number ", n), fmt.Sprint("user", n, "@example.com"), "Amsterdam", "customer", 40, n, 1_700_000_000 + n, true}
							scenarios.Must(node.Put(b.Context(), tree.Path{"users", fmt.Sprint("k", i)}, value))
						}
					})
				}
				all.Wait()
			}
			measure := func(name string, step func()) {
				runtime.GC()
				before := scenarios.CPUTime(b)
				step()
				b.ReportMetric(float64(scenarios.CPUTime(b)-before)/float64(time.Millisecond), name+"-ms")
			}
			start()
			write(c.records, 250)
			for b.Loop() {
				if err := scenarios.Inside(node).TakeSnapshot(); err != nil {
					b.Fatal(err)
				}
				node.Close() // resets the thresholds of regular snapshots
				start()
				write(c.overwrites, c.writers)
				measure("close", func() { node.Close() })
				measure("start-after-close", start)
				measure("shutdown", func() { node.Shutdown(b.Context()) })
				measure("start-after-shutdown", start)
				write(1, 1) // for the next snapshot
			}
			node.Close()
		})
	}
}
