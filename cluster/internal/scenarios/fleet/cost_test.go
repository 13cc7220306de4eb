package fleet

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// crowd is enough watchers for the node to route changes, and to build its own index.
const crowd = 20

func TestWriteCostsTheSameWithManyWatchersAsWith100(t *testing.T) {
	many := tier.Pick(300, 10_000)
	forEachKind(t, func(t *testing.T, k kind) {
		k.run(t, tier.Pick(40, 2000), func(f *fleet) {
			write := func(sample int) { f.write(crowd + sample) }
			f.start(0, 100)
			few := allocated(write)
			f.start(100, many)
			expectSame(f.t, "a write", few, allocated(write))
			if got, want := f.events.Load(), int64(many+2*samples); got != want {
				f.t.Errorf("the watchers got %d events, want %d", got, want)
			}
		})
	})
}

func (f *fleet) addIndex() { f.t.Cleanup(scenarios.Must(f.apps.AddIndex("agent"))) }

func (f *fleet) addCrowd() { f.start(0, crowd) }

// shortcuts are the ways in which a node finds an agent's records without a scan.
var shortcuts = map[string]func(*fleet){"index": (*fleet).addIndex, "crowd": (*fleet).addCrowd}

func TestStartingAWatchCostsTheSameInALargerCollection(t *testing.T) {
	tier.Long(t)
	for name, prepare := range shortcuts {
		t.Run(name, func(t *testing.T) {
			forEachKind(t, func(t *testing.T, k kind) {
				var opening, resuming [2]float64
				for i, agents := range []int{40, tier.Pick(160, 2000)} {
					k.run(t, agents, func(f *fleet) {
						prepare(f)
						since := f.node.Tree().Revision()
						for sample := range samples {
							f.write(crowd + sample)
						}
						opening[i], resuming[i] = f.costOfStart(), f.costOfStart(cluster.Since(since))
					})
				}
				expectSame(t, "opening", opening[0], opening[1])
				expectSame(t, "resuming", resuming[0], resuming[1])
			})
		})
	}
}

// If a scan allocated nothing, the test above could not fail.
func TestAllocationsRevealAScan(t *testing.T) {
	forEachKind(t, func(t *testing.T, k kind) {
		k.run(t, 160, func(f *fleet) {
			scan := f.costOfStart()
			f.addIndex()
			if indexed := f.costOfStart(); scan < 2*indexed {
				f.t.Errorf("opening allocates %.0f bytes with a scan, and %.0f with an index", scan, indexed)
			}
		})
	})
}

// costOfStart returns what a watch allocates up to its synced event.
func (f *fleet) costOfStart(options ...cluster.WatchOption) float64 {
	return allocated(func(sample int) {
		f.watch(crowd+sample, func(e cluster.Event) bool { return !e.Synced }, options...)
	})
}

// The handler's limit on visited items is below the size of the collection, so it rejects a watch that scans.
func TestPatternOverHTTPVisitsOnlyItsOwnRecords(t *testing.T) {
	for name, prepare := range shortcuts {
		t.Run(name, func(t *testing.T) {
			pattern.run(t, 200, func(f *fleet) {
				handler := web.Handler(f.node, web.Config{Authorize: policy.Everyone, MaxQueryWork: 500})
				watch := func() *httptest.ResponseRecorder {
					ctx, cancel := context.WithTimeout(f.ctx, time.Second)
					defer cancel()
					response, target := httptest.NewRecorder(), "http://localhost/v1/watch?text="+url.QueryEscape(fmt.Sprintf(f.query, nameOf(crowd)))
					handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil))
					return response
				}
				if response := watch(); response.Code != http.StatusRequestEntityTooLarge {
					f.t.Fatalf("a scan got status %d, want 413", response.Code)
				}
				prepare(f)
				if response := watch(); strings.Count(response.Body.String(), `"load"`) != appsPerAgent {
					f.t.Errorf("want %d records, got status %d and %s", appsPerAgent, response.Code, response.Body)
				}
			})
		})
	}
}

// Each watcher gets its last event from a tree in which an unrelated record has another large value.
// The test keeps those trees, and then checks that dropping them frees all those values.
func TestIdleWatcherKeepsNoOldTree(t *testing.T) {
	const size, versions = 256 << 10, 4
	forEachKind(t, func(t *testing.T, k kind) {
		k.run(t, 40, func(f *fleet) {
			replaceValue := func(i int) {
				scenarios.MustApply(f.t, f.node, cluster.Put(k.parent(0).Child(key(39, 0), "note"), strings.Repeat("x", size+i)))
			}
			f.addCrowd()
			var old []*tree.Tree
			for i := range versions {
				replaceValue(i)
				f.start(crowd+i, crowd+i+1, [][]cluster.WatchOption{nil, {cluster.EveryChange()}}[i%2]...)
				if i >= versions/2 { // the others get only their first event
					f.write(crowd + i)
				}
				old = append(old, f.node.Tree())
			}
			// The node itself keeps the trees of its recent changes.
			for i := 0; f.node.Status().Remembered <= old[versions-1].Revision()+1; i++ {
				replaceValue(versions + i)
			}
			time.Sleep(time.Second)
			before := liveHeap()
			runtime.KeepAlive(old)
			if freed := before - liveHeap(); freed < versions*size-size/2 {
				f.t.Errorf("dropping %d trees freed %d bytes, want %d for each", versions, freed, size)
			}
		}, scenarios.NoHistory, func(cfg *cluster.Config) { cfg.MemoryBudget = 64 << 20 })
	})
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
