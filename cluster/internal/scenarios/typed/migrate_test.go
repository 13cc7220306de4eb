package typed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var migratedPath = tree.Path{"records"}

func asDecoded[T any](value T) (T, error) { return value, nil }

// storeOldRecords stores n records, with the keys r0 and up, that the type upgrading converts.
func storeOldRecords(t testing.TB, node *cluster.Node, n int) {
	for from := 0; from < n; from += 1000 {
		records := map[string]any{}
		for i := from; i < min(n, from+1000); i++ {
			records[fmt.Sprint("r", i)] = map[string]any{"name": "a", "edits": 0}
		}
		scenarios.MustApply(t, node, cluster.Set(migratedPath, records))
	}
}

func expectMigrated[T any](t *testing.T, records cluster.Map[T], change func(T) (T, error), want int) {
	t.Helper()
	if result, err := records.Migrate(testcluster.Within(t, time.Hour), change); err != nil || result.Changed != want {
		t.Errorf("Migrate returned %+v, %v, want %d changed", result, err, want)
	}
}

func TestMigrateStoresConversionsAndKeepsTheRest(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		records := cluster.NewMap[upgrading](node, migratedPath).WithTTL(time.Hour)
		expectMigrated(t, records, asDecoded, 0)
		storeOldRecords(t, node, 3)
		scenarios.MustApply(t, node, cluster.Expire(migratedPath.Child("r0"), 2*time.Second),
			cluster.Expire(migratedPath.Child("r1").Child("edits"), 2*time.Second))
		expectMigrated(t, records, asDecoded, 3)
		expectMigrated(t, records, asDecoded, 0)
		if page, err := records.Find(cluster.Search{Where: tree.Field("title").Equals("a")}); len(page.Entries) != 3 {
			t.Errorf("found %v, %v, want 3 records", page, err)
		}
		time.Sleep(5 * time.Second)
		expectText(t, node, migratedPath, `{"r1":{"name":"a","rank":3,"title":"a","v":2},"r2":{"edits":0,"name":"a","rank":3,"title":"a","v":2}}`)
		if _, leased := records.Ref("r2").TTL(); leased {
			t.Error("Migrate started a TTL")
		}
	})
}

func TestMigrateLeavesOtherFormsOfAValue(t *testing.T) {
	type record struct {
		Link  string
		Price float64
		Any   map[string]any
		Gaps  []namedStep
		Empty []int
		ByID  map[int]namedStep
		Pair  [2]int
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node(c.Leader()), migratedPath.Child("r")
		storeText(t, node, path, `{"Price":2,"Gaps":[{"name":"a"},{"name":"b","x":1}],"Empty":[],"ByID":{"0":{"name":"a","x":1}},"Pair":[1,2,3]}`)
		scenarios.MustApply(t, node, cluster.Remove(path.Child("Gaps").Child("0")),
			cluster.Put(path.Child("Link"), tree.LinkValue(tree.Path{"a", "b"})), cluster.Put(path.Child("Any").Child("b"), []byte("hi")))
		expectMigrated(t, cluster.NewMap[record](node, migratedPath), asDecoded, 0)
	})
}

func TestMigrateReportsFailuresAndContinuesLater(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		records := cluster.NewMap[upgrading](node, migratedPath)
		storeOldRecords(t, node, 300)
		storeText(t, node, migratedPath.Child("bad"), `{"rank":"high"}`)

		refused := errors.New("refused")
		_, err := records.Migrate(ctx, func(u upgrading) (upgrading, error) { return u, refused })
		if !errors.Is(err, refused) || !strings.Contains(err.Error(), "records.r0") {
			t.Errorf("got %v, want the function's error with the path", err)
		}

		interrupted, cancel := context.WithCancel(ctx)
		defer cancel()
		before := node.Tree().Revision()
		first, err := records.Migrate(interrupted, func(u upgrading) (upgrading, error) {
			if node.Tree().Revision() > before {
				cancel()
			}
			return u, nil
		})
		if !errors.Is(err, context.Canceled) || first.Changed == 0 {
			t.Errorf("the interrupted call returned %+v, %v", first, err)
		}
		second, err := records.Migrate(ctx, asDecoded)
		if !errors.Is(err, cluster.ErrWrongKind) || first.Changed+second.Changed != 300 || second.Unreadable != 1 || !slices.Equal(second.UnreadableKeys, []string{"bad"}) {
			t.Errorf("after %d changes, the second call returned %+v, %v", first.Changed, second, err)
		}
		expectText(t, node, migratedPath.Child("bad"), `{"rank":"high"}`)
	})
}

func TestMigrateWritesMoreThanOneCommandHolds(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, long := c.Node(c.Leader()), strings.Repeat("x", 900_000)
		storeText(t, node, migratedPath, `{"a":"","b":"","c":"","d":"","e":""}`)
		expectMigrated(t, cluster.NewMap[string](node, migratedPath), func(string) (string, error) { return long, nil }, 5)
	})
}

func TestMigrateRespectsWritesAfterItsRead(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		storeOldRecords(t, node, 3)
		interfere := sync.OnceFunc(func() {
			scenarios.MustApply(t, node, cluster.Remove(migratedPath.Child("r0")), cluster.Put(migratedPath.Child("r1").Child("name"), "b"),
				cluster.Remove(migratedPath.Child("r2")))
		})
		expectMigrated(t, cluster.NewMap[upgrading](node, migratedPath), func(u upgrading) (upgrading, error) { interfere(); return u, nil }, 1)
		expectText(t, node, migratedPath, `{"r1":{"edits":0,"name":"b","rank":3,"title":"b","v":2}}`)
	})
}

// obstacle is a record that a test can keep Migrate from writing, for example with long texts.
type obstacle struct {
	Obstructed bool
	Texts      []string
	Edits      int `json:"edits"`
}

func TestMigrateFinishesTheOthersBeforeARecordThatItCannotWrite(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, long := c.Node(c.Leader()), strings.Repeat("x", 900_000)
		for want, obstruct := range map[error]func() []string{
			cluster.ErrTooLarge: func() []string { return slices.Repeat([]string{long}, 5) },
			context.DeadlineExceeded: func() []string {
				scenarios.MustApply(t, node, cluster.Add(migratedPath.Child("b").Child("edits"), 1))
				time.Sleep(50 * time.Millisecond)
				return nil
			},
		} {
			storeText(t, node, migratedPath, `{"a":{},"b":{"Obstructed":true,"edits":0},"c":{},"d":{}}`)
			result, err := cluster.NewMap[obstacle](node, migratedPath).Migrate(testcluster.Within(t, time.Second), func(r obstacle) (obstacle, error) {
				if r.Obstructed {
					r.Texts = obstruct()
				}
				return r, nil
			})
			if !errors.Is(err, want) || !strings.Contains(err.Error(), "records.b") || result.Changed != 3 {
				t.Errorf("got %+v, %v, want 3 changed and %v for records.b", result, err, want)
			}
		}
	})
}

func TestMigrateWritesAContendedRecordBehindAnOversizedOne(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, conflicts := c.Node(c.Leader()), 1
		storeText(t, node, migratedPath, `{"a":{"Obstructed":true},"b":{"edits":0}}`)
		result, err := cluster.NewMap[obstacle](node, migratedPath).Migrate(testcluster.Within(t, time.Minute), func(r obstacle) (obstacle, error) {
			if r.Obstructed {
				r.Texts = slices.Repeat([]string{strings.Repeat("x", 900_000)}, 5)
			} else if conflicts > 0 {
				conflicts--
				scenarios.MustApply(t, node, cluster.Add(migratedPath.Child("b").Child("edits"), 1))
			}
			return r, nil
		})
		if !errors.Is(err, cluster.ErrTooLarge) || result.Changed != 1 {
			t.Errorf("got %+v, %v, want 1 changed and ErrTooLarge", result, err)
		}
	})
}

func TestMigrateStopsAtAQuotaAndContinuesLater(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		records := cluster.NewMap[upgrading](node, migratedPath)
		storeOldRecords(t, node, 10) // each grows from 3 items to 6
		scenarios.MustApply(t, node, cluster.SetQuota(migratedPath, cluster.Quota{Items: 42}))
		if result, err := records.Migrate(testcluster.Within(t, time.Minute), asDecoded); !errors.Is(err, cluster.ErrQuota) || result.Changed != 4 {
			t.Errorf("got %+v, %v, want 4 changed and ErrQuota", result, err)
		}
		scenarios.MustApply(t, node, cluster.SetQuota(migratedPath, cluster.Quota{}))
		expectMigrated(t, records, asDecoded, 6)
	})
}

// The slow tier logs the figures of cluster/bench/README.md.
func TestMigrateBesideWriters(t *testing.T) {
	n := tier.Pick(300, 5000)
	for _, test := range []struct {
		name                      string
		instances, writers, among int
		within                    time.Duration
	}{
		{"alone", 1, 0, n, time.Second},
		{"on every instance", 3, 0, n, time.Second},
		{"with writers of all records", 1, 9, n, 5 * time.Second},
		{"with writers of one record", 1, 9, 1, 5 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				type counted struct {
					Edits int64 `json:"edits"`
					V     int   `json:"v"`
				}
				ctx, ids := testcluster.Within(t, time.Minute), append(c.Followers(), c.Leader())
				storeOldRecords(t, c.Node(ids[0]), n)
				c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
				var writers, migrations sync.WaitGroup
				var edits, changed atomic.Int64
				var done atomic.Bool
				for i := range test.writers {
					records := cluster.NewMap[counted](c.Node(ids[i%3]), migratedPath)
					writers.Go(func() {
						for !done.Load() {
							scenarios.Must(records.Update(ctx, fmt.Sprint("r", rand.IntN(test.among)), func(r counted) (counted, error) { r.Edits++; return r, nil }))
							edits.Add(1)
						}
					})
				}
				began := time.Now()
				for _, id := range ids[:test.instances] {
					records := cluster.NewMap[upgrading](c.Node(id), migratedPath)
					migrations.Go(func() { changed.Add(int64(scenarios.Must(records.Migrate(ctx, asDecoded)).Changed)) })
				}
				migrations.Wait()
				took := time.Since(began)
				done.Store(true)
				writers.Wait()
				t.Logf("%d records took %v beside %d edits", n, took, edits.Load())
				for entry, err := range cluster.NewMap[counted](c.Node(ids[0]), migratedPath).AllFrom(c.Converged()) {
					if err != nil || entry.Value.V != 2 {
						t.Fatalf("not migrated: %+v, %v", entry, err)
					}
					edits.Add(-entry.Value.Edits)
				}
				if took > test.within || changed.Load() != int64(n) || edits.Load() != 0 {
					t.Errorf("changed %d of %d records in %v, and lost %d edits", changed.Load(), n, took, edits.Load())
				}
			})
		})
	}
}

// BenchmarkMigrate rewrites b.N records, and reports by how much the live heap grows meanwhile.
func BenchmarkMigrate(b *testing.B) {
	node := scenarios.OpenReal(b, 1, scenarios.NoHistory)[0]
	storeOldRecords(b, node, b.N)
	liveHeap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / 1e6
	}
	before, peak, calls := liveHeap(), 0.0, 0
	b.ResetTimer()
	scenarios.Must(cluster.NewMap[namedStep](node, migratedPath).Migrate(b.Context(), func(namedStep) (namedStep, error) {
		calls++
		if calls%max(b.N/5, 1) == 0 {
			peak = max(peak, liveHeap())
		}
		return namedStep{Name: "b"}, nil
	}))
	b.ReportMetric(before, "MB-before")
	b.ReportMetric(peak, "MB-peak")
	b.ReportMetric(liveHeap(), "MB-after")
}
