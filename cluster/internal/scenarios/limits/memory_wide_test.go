package limits

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// fillWithValue writes from eight clients at once until not even one record fits, and returns that rejection.
func fillWithValue(v *testcluster.Virtual, through string, record map[string]any) (full *cluster.QuotaError) {
	v.T.Helper()
	fill := func(batch int) *cluster.QuotaError {
		ops := make([]cluster.Op, batch)
		for i := range ops {
			ops[i] = cluster.Create(tree.Path{"records"}, record)
		}
		for range 1000 {
			if _, err := v.Nodes[through].Apply(testcluster.Within(v.T, time.Minute), ops...); err != nil {
				mustBeFull(v.T, err)
				full, _ := errors.AsType[*cluster.QuotaError](err)
				return full
			}
		}
		return nil
	}
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() { fill(50) })
	}
	clients.Wait()
	if full = fill(1); full == nil {
		v.T.Fatal("no write was rejected for lack of memory")
	}
	time.Sleep(time.Second)
	return full
}

func TestWideRecordsCanBeOverwrittenInAFullCluster(t *testing.T) {
	record := map[string]any{}
	for i := range 40 {
		record[fmt.Sprint("field", i)] = "value"
	}
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		time.Sleep(time.Second)
		kept := tree.Path{"kept", "1"}
		v.MustApply("b", cluster.Set(kept, record), cluster.SetQuota(kept, cluster.Quota{Items: uint64(len(record))}))
		if full := fillWithValue(v, "b", record); full.Member != "c" {
			t.Errorf("the rejection is %v", full)
		}
		v.MustApply("b", cluster.Set(kept, map[string]any{"field1": "values", "field2": "v"}))
		v.MustApply("b", cluster.Set(kept.Child("field3"), "other"))
	})
}

// Each write adds one small field, and with it 11 kB. Half of the writes fit.
func TestConcurrentWritesThatUnpackWideRecordsKeepTheLimit(t *testing.T) {
	record := map[string]any{}
	for i := range 60 {
		record[fmt.Sprint("field", i)] = i
	}
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.MustBeAt(uint64(protocol.KnownLevel))
		for i := range 100 {
			v.MustApply("a", cluster.Set(tree.Path{"records", fmt.Sprint("r", i)}, record))
		}
		a, ctx := v.Nodes["a"], testcluster.Within(t, time.Minute)
		for a.Memory().Limit-a.Memory().State > 50*tree.MaxUnpackingMemory {
			v.MustApply("a", cluster.Create(tree.Path{"texts"}, strings.Repeat("x", 50_000)))
		}
		var clients sync.WaitGroup
		for i := range 100 {
			clients.Go(func() {
				if _, err := a.Apply(ctx, cluster.Set(tree.Path{"records", fmt.Sprint("r", i), "new"}, 1)); err != nil {
					mustBeFull(t, err)
				}
			})
		}
		clients.Wait()
		if m := a.Memory(); m.State > m.Limit || m.State < m.Limit-2*tree.MaxUnpackingMemory {
			t.Errorf("the state takes %d of %d bytes", m.State, m.Limit)
		}
	})
}

// backupMeter discards a backup, and records what its node holds for it.
type backupMeter struct {
	node *cluster.Node
	held float64
}

func (m *backupMeter) Write(p []byte) (int, error) {
	for _, metric := range m.node.Metrics() {
		for _, sample := range metric.Samples {
			if metric.Name == "gstate_memory_work_bytes" && sample.Label == "snapshots" {
				m.held = max(m.held, sample.Value)
			}
		}
	}
	return len(p), nil
}

func TestMemoryOfABackupDoesNotDependOnWideRecords(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		held := func() float64 {
			m := backupMeter{node: v.Nodes["a"]}
			if _, err := m.node.Backup(testcluster.Within(t, time.Minute), &m); err != nil {
				t.Fatal(err)
			}
			return m.held
		}
		online := tree.Path{"online"}
		v.MustApply("a", cluster.Set(online, true), cluster.OnLeave(online, cluster.Set(tree.Path{"left"}, true)))
		before := held()
		v.MustApply("a", cluster.Set(tree.Path{"wide"}, make([]int, 50)))
		if after := held(); before == 0 || after != before {
			t.Errorf("a backup holds %v bytes, and %v without the record", after, before)
		}
	})
}
