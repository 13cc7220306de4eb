package writes

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/tree"
)

// BenchmarkWrites measures acknowledged writes per second: 128-byte values over 10,000 keys,
// writers spread over all nodes, real files and fsync.
func BenchmarkWrites(b *testing.B) {
	for _, setup := range []struct {
		name    string
		nodes   int
		storage *cluster.Storage
	}{{"nodes=1", 1, nil}, {"nodes=3", 3, nil}, {"nodes=3/storage=wal", 3, wal.Storage}} {
		for _, writers := range []int{1, 64, 1024} {
			b.Run(fmt.Sprintf("%s/writers=%d", setup.name, writers), func(b *testing.B) {
				benchmarkWrites(b, scenarios.OpenReal(b, setup.nodes, withStorage(setup.storage)), writers)
			})
		}
	}
}

// withStorage returns an option for OpenReal that sets Config.Storage.
func withStorage(storage *cluster.Storage) func(*cluster.Config) {
	return func(cfg *cluster.Config) { cfg.Storage = storage }
}

func benchmarkWrites(b *testing.B, nodes []*cluster.Node, writers int) {
	// The inputs are made first, so that B/op is what a write allocates on all nodes. The numbers of
	// keys and values have no common factor, so each write changes its item.
	keys, values := make([]string, 10_000), make([]string, 1021)
	for i := range keys {
		keys[i] = fmt.Sprintf("key-%d", i*7919%len(keys)) // scattered, as with independent writers
	}
	for i := range values {
		values[i] = fmt.Sprintf("%0128d", i)
	}
	b.ReportAllocs()
	b.ResetTimer()
	share(b, writers, func(w, i int) error {
		_, err := nodes[w%len(nodes)].Set(b.Context(), tree.Path{"bench", keys[i%len(keys)]}, values[i%len(values)])
		return err
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
}

// BenchmarkLinearizableReads measures reads per second on a follower in a three-node cluster.
func BenchmarkLinearizableReads(b *testing.B) {
	for _, readers := range []int{1, 64, 256} {
		b.Run(fmt.Sprintf("readers=%d", readers), func(b *testing.B) {
			nodes := scenarios.OpenReal(b, 3, nil)
			leader, _ := nodes[0].Leader()
			follower := nodes[0]
			if leader == "a" {
				follower = nodes[1]
			}
			if _, err := follower.Set(b.Context(), tree.Path{"n"}, 1); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			b.ResetTimer()
			share(b, readers, func(_, _ int) error {
				_, err := follower.Read(b.Context())
				return err
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "reads/s")
		})
	}
}

// BenchmarkTransactions measures read-modify-write transactions per second from 64 callers on three
// nodes. The given percentage of them share one item, and retry on conflict.
func BenchmarkTransactions(b *testing.B) {
	for _, conflicts := range []int{0, 10, 90} {
		b.Run(fmt.Sprintf("conflicts=%d%%", conflicts), func(b *testing.B) {
			nodes := scenarios.OpenReal(b, 3, nil)
			var runs atomic.Int64
			b.ReportAllocs()
			b.ResetTimer()
			share(b, 64, func(caller, i int) error {
				item := tree.Path{"own", fmt.Sprint(caller)}
				if i%100 < conflicts {
					item = tree.Path{"hot"}
				}
				_, err := nodes[caller%len(nodes)].Transact(b.Context(), func(tx *cluster.Tx) error {
					runs.Add(1)
					n, _ := tx.Get(item)
					return tx.Do(cluster.Set(item, n.Int()+1))
				})
				return err
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "transactions/s")
			b.ReportMetric(float64(runs.Load())/float64(b.N), "runs/transaction")
		})
	}
}

// share distributes b.N calls over the given number of goroutines.
func share(b *testing.B, callers int, call func(caller, i int) error) {
	var next atomic.Int64
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				if err := call(caller, int(i)); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}
