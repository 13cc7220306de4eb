//go:build linux

package storage

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkSnapshotInterval makes small writes, one at a time, beside a million records until the
// default settings cause a snapshot. It reports the bytes written to files for each write, and the CPU
// time of a restart with about DefaultSnapshotEntries in the log and with the longest log.
func BenchmarkSnapshotInterval(b *testing.B) {
	const records, group, step = 1_000_000, 5000, 16_000
	type record struct {
		Name, Email, City, Role string
		Age, Score, Created     int
		Active                  bool
	}
	var node *cluster.Node
	dir := b.TempDir()
	restart := func(cfg cluster.Config) float64 {
		if node != nil {
			node.Close()
			node = nil
		}
		runtime.GC()
		before := scenarios.CPUTime(b)
		var err error
		cfg.Dev, cfg.Dir = true, dir
		if node, err = cluster.Open(b.Context(), cfg); err == nil {
			_, err = node.Read(b.Context())
		}
		if err != nil {
			b.Fatal(err)
		}
		return (scenarios.CPUTime(b) - before).Seconds()
	}
	set := func(path tree.Path, value any) {
		if _, err := node.Set(b.Context(), path, value); err != nil {
			b.Fatal(err)
		}
	}
	restart(cluster.Config{SnapshotEntries: records / group, SnapshotBytes: 1 << 40})
	for first := 0; first < records; first += group {
		values := make(map[string]record)
		for i := first; i < first+group; i++ {
			values[fmt.Sprint("k", i)] = record{fmt.Sprint("User Number ", i), fmt.Sprint("user", i, "@example.com"), "Amsterdam", "customer", 40, 0, 1_700_000_000 + i, true}
		}
		set(tree.Path{"users"}, values)
	}
	restart(cluster.Config{SnapshotEntries: 1})
	for loaded := node.Status().CommitIndex; node.Status().SnapshotIndex < loaded; time.Sleep(100 * time.Millisecond) {
		set(tree.Path{"loaded"}, true)
	}
	restart(cluster.Config{})
	for b.Loop() {
		var restarts []float64
		var total int64
		for last := node.Status().SnapshotIndex; node.Status().SnapshotIndex == last; {
			before := bytesWritten(b)
			for range step {
				set(tree.Path{"users", fmt.Sprint("k", rand.IntN(records)), "Score"}, rand.Int32())
			}
			// The snapshotter checks once a second, and a snapshot in progress keeps writing.
			for written := int64(0); bytesWritten(b)-written > 1<<20; time.Sleep(2 * time.Second) {
				written = bytesWritten(b)
			}
			total += bytesWritten(b) - before
			restarts = append(restarts, restart(cluster.Config{}))
			b.Logf("%d writes: %d bytes written, restart in %.2f s", len(restarts)*step, total, restarts[len(restarts)-1])
		}
		b.ReportMetric(float64(total)/float64(len(restarts)*step), "disk-B/write")
		b.ReportMetric(restarts[0], "short-restart-s")
		b.ReportMetric(restarts[max(len(restarts)-2, 0)], "long-restart-s")
	}
	node.Close()
}

// bytesWritten returns what the process has passed to write system calls.
func bytesWritten(b *testing.B) (written int64) {
	text, err := os.ReadFile("/proc/self/io")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &written)
	}
	if err != nil {
		b.Skip(err)
	}
	return written
}
