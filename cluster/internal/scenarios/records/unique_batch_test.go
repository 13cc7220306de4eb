package records

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
)

func TestUniqueWritesOfOneTransactionAllocateTheSameEach(t *testing.T) {
	atLevel(t, protocol.KnownLevel, func(a tenant, _ *testcluster.Virtual) {
		a.store(`{"name":"acme"}`)
		orgs, discard := a.orgs.Unique("name"), errors.New("discard")
		perWrite := func(writes int) uint64 {
			var before, after runtime.MemStats
			_, err := a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
				runtime.ReadMemStats(&before)
				for i := range writes {
					err := orgs.Ref(fmt.Sprint("k", i)).PutIn(tx, org{Name: fmt.Sprint("n", i)})
					if err != nil {
						return err
					}
				}
				runtime.ReadMemStats(&after)
				return discard
			})
			if !errors.Is(err, discard) {
				a.t.Fatal(err)
			}
			return (after.TotalAlloc - before.TotalAlloc) / uint64(writes)
		}
		few, many := perWrite(100), perWrite(1200) // beyond 1,024 entries, the transaction reads the whole map
		if many > 2*few {
			a.t.Errorf("each of 1,200 writes allocates %d bytes, and each of 100 only %d", many, few)
		}
	})
}
