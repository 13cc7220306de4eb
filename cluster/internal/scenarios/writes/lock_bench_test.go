package writes

import (
	"fmt"
	"testing"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// BenchmarkLocks measures a Lock and its Unlock on three nodes with real files. The clients compete for one
// lock, or each has its own, whose path is then declared and deleted every time.
func BenchmarkLocks(b *testing.B) {
	const clients = 16
	for _, locks := range []int{1, clients} {
		b.Run(fmt.Sprintf("locks=%d", locks), func(b *testing.B) {
			nodes := scenarios.OpenReal(b, 3, withStorage(nil))
			var mutexes [clients]*recipe.Mutex
			for c := range mutexes {
				mutexes[c] = scenarios.Must(recipe.NewMutex(nodes[c%len(nodes)], tree.Path{"locks", fmt.Sprint("l", c%locks)}, 0))
			}
			b.ReportAllocs()
			b.ResetTimer()
			share(b, clients, func(c, _ int) error {
				held, err := mutexes[c].Lock(b.Context())
				if err != nil {
					return err
				}
				return held.Unlock(b.Context())
			})
		})
	}
}
