package history

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkHistory measures reads of the past on one node with a real disk and a million items,
// at two lengths of the history. The later writes overwrite random items.
func BenchmarkHistory(b *testing.B) {
	const items, group = 1_000_000, 10_000
	node, err := cluster.Open(b.Context(), cluster.Config{Dev: true, Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	itemPath := func(i int) tree.Path { return tree.Path{"items", fmt.Sprint("k", i)} }
	put := func(path tree.Path, value any) {
		if _, err := node.Set(b.Context(), path, value); err != nil {
			b.Error(err)
		}
	}
	for first := 0; first < items; first += group {
		values := make(map[string]int)
		for i := range group {
			values[itemPath(first + i)[1]] = 0
		}
		put(tree.Path{"items"}, values)
	}
	start, query := node.Tree().Revision(), tree.Subtree(itemPath(7))
	for _, revisions := range []uint64{100_000, 1_000_000} {
		var writers sync.WaitGroup
		for range 1000 {
			writers.Go(func() {
				for node.Tree().Revision() < start+revisions {
					put(itemPath(rand.IntN(items)), rand.Int())
				}
			})
		}
		writers.Wait()
		catchUp := func() {
			for event, err := range node.Watch(b.Context(), tree.Subtree(tree.Path{"quiet"}), cluster.EndWhenSlow(), cluster.Since(start)) {
				if err != nil {
					b.Error(err)
				}
				if event.Synced {
					return
				}
			}
		}
		run := func(name string, work func(b *testing.B)) {
			b.Run(fmt.Sprint("revisions=", revisions, "/", name), work)
		}
		run("catch-up", func(b *testing.B) {
			for b.Loop() {
				catchUp()
			}
			b.ReportMetric(float64(revisions)*float64(b.N)/b.Elapsed().Seconds(), "revisions/s")
			b.ReportMetric(liveHeapMB(), "heap-MB")
			b.ReportMetric(scenarios.MetricValue(node, "gstate_history_bytes")/1e6, "disk-MB")
		})
		for name, queries := range map[string][]tree.Query{"one-item": {query}, "whole-tree": nil} {
			run(name, func(b *testing.B) {
				for b.Loop() {
					if _, err := node.TreeAt(b.Context(), start, queries...); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		run("write-beside-catch-up", func(b *testing.B) {
			write := func() { put(tree.Path{"beside"}, rand.Int()) }
			alone, done := medianAndP99(write), make(chan struct{})
			var reader sync.WaitGroup
			reader.Go(func() {
				for running := true; running; catchUp() {
					select {
					case <-done:
						running = false
					default:
					}
				}
			})
			var beside [2]float64
			for b.Loop() {
				beside = medianAndP99(write)
			}
			close(done)
			reader.Wait()
			b.ReportMetric(beside[0]/alone[0], "p50-ratio")
			b.ReportMetric(beside[1]/alone[1], "p99-ratio")
		})
	}
}

// medianAndP99 returns those percentiles of the time that call takes.
func medianAndP99(call func()) [2]float64 {
	times := make([]float64, 1000)
	for i := range times {
		began := time.Now()
		call()
		times[i] = time.Since(began).Seconds()
	}
	slices.Sort(times)
	return [2]float64{times[500], times[990]}
}

func liveHeapMB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / 1e6
}
