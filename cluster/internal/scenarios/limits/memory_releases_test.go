package limits

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// unpackedRelease is the level of a release that stores a flatRecord in almost four times the memory.
const unpackedRelease fsm.Level = 3

var flatRecord = map[string]any{"id": 1, "name": "Anna", "email": "anna@example.com", "age": 30, "city": "Oslo", "plan": "pro", "admin": false, "score": 0.5}

// inMixedCluster runs test once a and b are upgraded from level and a leads. Budgets are in MiB, and 16 by default.
func inMixedCluster(t *testing.T, level fsm.Level, budgets map[string]uint64, test func(t *testing.T, v *testcluster.Virtual)) {
	tune := func(cfg *cluster.Config) {
		cfg.MemoryBudget, cfg.MirrorToken = max(budgets[cfg.ID]<<20, cluster.MinMemoryBudget), scenarios.MirrorToken
	}
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(level)
		v.Upgrade("a")
		v.Upgrade("b")
		v.LeadBy("a")
		v.MustBeAt(uint64(level))
		test(t, v)
	})
}

func fillWithRecords(v *testcluster.Virtual, through string) *cluster.QuotaError {
	v.T.Helper()
	return fillWithValue(v, through, flatRecord)
}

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

// mustBeFilled checks that the state nearly reaches limit MiB, packed or not, and that a rejection and
// node a both name a member for the same reason.
func mustBeFilled(v *testcluster.Virtual, full *cluster.QuotaError, limit int64, member string, older bool) {
	v.T.Helper()
	root := v.Nodes["a"].Tree().Root()
	size := root.Memory()
	if older {
		size = root.UnpackedMemory()
	}
	if size > limit<<20 || size < limit<<20-8<<10 {
		v.T.Errorf("the state takes %d bytes, want almost %d", size, limit<<20)
	}
	if full.Member != member || full.OlderRelease != older || !strings.Contains(full.Error(), "member "+member) {
		v.T.Errorf("the rejection is %#v: %v; want member %s", *full, full, member)
	}
	if m := v.Nodes["a"].Memory(); m.LimitedBy != member || m.OlderRelease != older || m.State != size || m.Limit != limit<<20 {
		v.T.Errorf("a reports %+v, want %d of %d MiB on %s", m, size, limit, member)
	}
}

func TestUpgradedLeaderDoesNotOverfillAnOlderMember(t *testing.T) {
	for _, c := range []struct {
		level   fsm.Level
		budgets map[string]uint64
		limit   int64
		member  string
		older   bool
	}{
		{unpackedRelease, nil, 2, "c", true},
		{2, nil, 2, "c", true},
		{unpackedRelease, map[string]uint64{"a": 64, "b": 64}, 2, "c", true},
		{unpackedRelease, map[string]uint64{"c": 32}, 4, "c", true},
		{unpackedRelease, map[string]uint64{"a": 64, "c": 128}, 2, "b", false},
	} {
		t.Run(fmt.Sprint(c.level, c.budgets), func(t *testing.T) {
			inMixedCluster(t, c.level, c.budgets, func(t *testing.T, v *testcluster.Virtual) {
				mustBeFilled(v, fillWithRecords(v, "b"), c.limit, c.member, c.older)
			})
		})
	}
}

func TestUpgradedLeaderCountsNestedRecordsAsAnOlderMemberStoresThem(t *testing.T) {
	inMixedCluster(t, 4, nil, func(t *testing.T, v *testcluster.Virtual) {
		full := fillWithValue(v, "b", map[string]any{"id": 1, "name": "Anna", "home": flatRecord, "tags": []string{"a", "b"}})
		root := v.Nodes["a"].Tree().Root()
		if size := root.FlatMemory(); !full.OlderRelease || size > 2<<20 || size < 2<<20-8<<10 || root.Memory() > size*2/3 {
			t.Errorf("the state takes %d bytes, and %d on the older member: %v", root.Memory(), size, full)
		}
	})
}

func TestFullClusterOfWideRecordsGrowsOnlyAfterTheUpgrade(t *testing.T) {
	record := map[string]any{}
	for i := range 40 {
		record[fmt.Sprint("field", i)] = "value"
	}
	inMixedCluster(t, 6, nil, func(t *testing.T, v *testcluster.Virtual) {
		b, kept := v.Nodes["b"], tree.Path{"kept", "1"}
		v.MustApply("b", cluster.Set(kept, record))
		if err := b.SetQuota(testcluster.Within(t, time.Minute), kept, cluster.Quota{Items: uint64(len(record))}); err != nil {
			t.Fatal(err)
		}
		overwrite := func() {
			v.MustApply("b", cluster.Set(kept, map[string]any{"field1": "values", "field2": "v"}))
			v.MustApply("b", cluster.Set(kept.Child("field3"), "other"))
		}
		full := fillWithValue(v, "b", record)
		before := b.Tree().Root()
		if size := before.NarrowMemory(); !full.OlderRelease || size > 2<<20 || size < 2<<20-16<<10 {
			t.Errorf("the state takes %d bytes on the older member: %v", size, full)
		}
		overwrite()

		v.Upgrade("c")
		v.MustBeAt(uint64(fsm.KnownLevel))
		v.MustApply("b", cluster.Put(kept, record))
		if full := fillWithValue(v, "b", record); full.OlderRelease || b.Tree().Len() < 6*before.Count() {
			t.Errorf("the tree grew from %d to %d items, and then: %v", before.Count(), b.Tree().Len(), full)
		}
		overwrite()
	})
}

func TestOlderMemberLimitsTheStateWhileItIsDown(t *testing.T) {
	inMixedCluster(t, unpackedRelease, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Stop("c")
		mustBeFilled(v, fillWithRecords(v, "a"), 2, "c", true)
		v.StopAll() // afterwards, only the feature level tells of c's release
		v.Start("a")
		v.Start("b")
		v.MustBeAt(uint64(unpackedRelease))
		mustBeFilled(v, fillWithRecords(v, "a"), 2, "c", true)
	})
}

func TestUpgradedMemberThatIsDownDoesNotCountAsOlder(t *testing.T) {
	inMixedCluster(t, unpackedRelease, map[string]uint64{"a": 64, "c": 128}, func(t *testing.T, v *testcluster.Virtual) {
		v.Stop("b")
		time.Sleep(time.Minute)
		mustBeFilled(v, fillWithRecords(v, "a"), 2, "b", false)
	})
}

func TestMixedClusterAtItsLimitWorksAndGrowsAfterTheUpgrade(t *testing.T) {
	inMixedCluster(t, unpackedRelease, nil, func(t *testing.T, v *testcluster.Virtual) {
		b, ctx := v.Nodes["b"], testcluster.Within(t, time.Hour)
		for _, key := range []string{"1", "2", "3"} {
			v.MustApply("b", cluster.Set(tree.Path{"kept", key}, flatRecord))
		}
		v.MustApply("b", cluster.Set(tree.Path{"text"}, strings.Repeat("x", 4000)))
		fillWithRecords(v, "b")
		mutex, err := recipe.NewMutex(b, tree.Path{"lock"}, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		lock, err := mutex.Lock(ctx)
		if err != nil {
			t.Fatal(err)
		}
		v.MustApply("b", cluster.Put(tree.Path{"kept", "1"}, flatRecord))
		v.MustApply("b", cluster.Remove(tree.Path{"kept", "2"}), cluster.Set(tree.Path{"kept", "4"}, flatRecord))
		// The first exchange shrinks the state only where records are packed, and the second only where they are not.
		_, err = b.Apply(ctx, cluster.Remove(tree.Path{"text"}), cluster.Set(tree.Path{"five"}, []any{flatRecord, flatRecord, flatRecord, flatRecord, flatRecord}))
		mustBeFull(t, err)
		v.MustApply("b", cluster.Remove(tree.Path{"kept", "3"}), cluster.Set(tree.Path{"short"}, strings.Repeat("x", 1400)))
		if err := lock.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		v.MustApply("b", cluster.Remove(tree.Path{"records"}))
		fillWithRecords(v, "b")

		before := b.Tree().Len()
		v.Upgrade("c")
		time.Sleep(2 * time.Second)
		if full := fillWithRecords(v, "b"); full.OlderRelease || b.Tree().Len() < 3*before {
			t.Errorf("the tree grew from %d to %d items, and then: %v", before, b.Tree().Len(), full)
		}
	})
}

func TestRestoreDoesNotOverfillAnOlderMember(t *testing.T) {
	backups := map[bool]cluster.Backup{}
	inMixedCluster(t, unpackedRelease, nil, func(t *testing.T, v *testcluster.Virtual) {
		for _, fits := range []bool{true, false} {
			fillWithRecords(v, "a")
			var file bytes.Buffer
			_, err := v.Nodes["a"].Backup(testcluster.Within(t, time.Minute), &file)
			if err == nil {
				backups[fits], err = cluster.ReadBackup(&file)
			}
			if err != nil {
				t.Fatal(err)
			}
			v.Upgrade("c")
			time.Sleep(2 * time.Second)
		}
	})
	inMixedCluster(t, unpackedRelease, nil, func(t *testing.T, v *testcluster.Virtual) {
		for fits, backup := range backups {
			_, err := v.Nodes["b"].Restore(testcluster.Within(t, time.Minute), backup, nil)
			if full, _ := errors.AsType[*cluster.QuotaError](err); fits && err != nil || !fits && (full == nil || full.Member != "c") {
				t.Errorf("restoring %d items: %v", backup.Tree.Len(), err)
			}
		}
	})
}

func TestOlderMirrorLimitsTheStateWhileItIsConnected(t *testing.T) {
	inMixedCluster(t, unpackedRelease, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Stop("c") // the mirror must follow a member that stays up
		mirror, err := testcluster.OpenRelease(testcluster.Within(t, time.Minute), cluster.Config{
			ID: "m", Mirror: true, Join: []string{"b:7000"}, MirrorToken: scenarios.MirrorToken, Network: v.Net.Host("m"),
		}, unpackedRelease)
		if err != nil {
			t.Fatal(err)
		}
		defer mirror.Close()
		if err := mirror.WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		delete(v.Releases, "c")
		v.Start("c")
		v.MustBeAt(uint64(unpackedRelease))
		followed := v.Nodes["a"].Mirrors(testcluster.Within(t, time.Minute))[0].Member
		mustBeFilled(v, fillWithRecords(v, "a"), 2, followed, true)
		mirror.Close()
		v.MustBeAt(uint64(fsm.KnownLevel))
		if full := fillWithRecords(v, "a"); full.OlderRelease {
			t.Error(full)
		}
	})
}

// A leader below level 4 overlooks the targets of links. The members of this test all count them, so it
// checks the limit that the upgraded ones make that leader adopt.
func TestUpgradedMemberLowersTheLimitOfAnOlderLeader(t *testing.T) {
	const limit = 12 << 20
	inMixedCluster(t, unpackedRelease, map[string]uint64{"a": 64, "b": 64, "c": 64}, func(t *testing.T, v *testcluster.Virtual) {
		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Minute), "c"); err != nil {
			t.Fatal(err)
		}
		limitAfter := func(ops ...cluster.Op) int64 {
			v.MustApply("c", ops...)
			time.Sleep(10 * time.Second)
			return v.Nodes["c"].Memory().Limit
		}
		if got := limitAfter(cluster.Set(tree.Path{"record"}, flatRecord)); got != limit {
			t.Errorf("with a record, the limit is %d", got)
		}
		links := make([]any, 1000)
		for i := range links {
			links[i] = tree.LinkValue(tree.Path{strings.Repeat("k", 900)})
		}
		if got := limitAfter(cluster.Set(tree.Path{"links"}, links)); got > limit-900_000 || got < limit-1_100_000 {
			t.Errorf("with 900 kB of link targets, the limit is %d less", limit-got)
		}
		if got := limitAfter(cluster.Remove(tree.Path{"links"})); got != limit {
			t.Errorf("without the links, the limit is %d", got)
		}
	})
}

// Each write adds one small field, and with it 11 kB. Half of the writes fit.
func TestConcurrentWritesThatUnpackWideRecordsKeepTheLimit(t *testing.T) {
	record := map[string]any{}
	for i := range 60 {
		record[fmt.Sprint("field", i)] = i
	}
	inMixedCluster(t, 6, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Upgrade("c")
		v.MustBeAt(uint64(fsm.KnownLevel))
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
