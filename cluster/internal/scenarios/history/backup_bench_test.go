package history

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkBackup backs up and restores a million 128-byte items, with real files and fsync. The
// first restore is into an empty cluster, and later ones replace as many other items. A concurrent
// writer measures the longest write latency. One node has the machine to itself, as in production;
// three nodes share it.
func BenchmarkBackup(b *testing.B) {
	for _, members := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", members), func(b *testing.B) { backUpAndRestore(b, scenarios.OpenReal(b, members, nil)) })
	}
}

func backUpAndRestore(b *testing.B, nodes []*cluster.Node) {
	const items = 1_000_000
	file := filepath.Join(b.TempDir(), "backup")
	restore := func(key string) time.Duration {
		backup, reports := manyItems(b, key, items), 0
		began := time.Now()
		if _, err := nodes[0].Restore(b.Context(), backup, func(_, _ int64) { reports++ }); err != nil || reports < 10 {
			b.Fatalf("%v, after %d reports of progress", err, reports)
		}
		return time.Since(began)
	}
	first := restore("first")
	done, waited := make(chan struct{}), make(chan time.Duration)
	go func() { waited <- longestWrite(b.Context(), nodes[len(nodes)-1], done) }()
	var written, restored time.Duration
	for n := 0; b.Loop(); n++ {
		began := time.Now()
		backUpTo(b, nodes[0], file)
		written += time.Since(began)
		restored += restore(fmt.Sprint("again", n))
	}
	close(done)
	b.ReportMetric(written.Seconds()/float64(b.N), "s/backup")
	b.ReportMetric(first.Seconds(), "s/first-restore")
	b.ReportMetric(restored.Seconds()/float64(b.N), "s/restore")
	b.ReportMetric((<-waited).Seconds(), "s/longest-write")
}

// manyItems returns a backup with the given number of 128-byte items.
func manyItems(tb testing.TB, key string, items int) cluster.Backup {
	edit := tree.New().Edit()
	for i := range items {
		value := tree.StringValue(fmt.Sprintf("%-128s", fmt.Sprint(key, i)))
		if err := edit.Set(tree.Path{"groups", fmt.Sprint(i / 1000), fmt.Sprint(i % 1000)}, value); err != nil {
			tb.Fatal(err)
		}
	}
	return cluster.Backup{Tree: edit.Tree()}
}

// BenchmarkBackupUnderWrites takes consecutive backups of 100,000 128-byte items on three nodes
// with real files, under a target load of 25,000 writes per second. It reports the writes made
// during the backups, and verifies each backup against the acknowledged writes.
func BenchmarkBackupUnderWrites(b *testing.B) {
	const items = 100_000
	nodes := scenarios.OpenReal(b, 3, nil)
	stop := writeAtRate(b, nodes, items, 25_000)
	defer stop()
	before, err := nodes[0].ReadAt(b.Context(), items)
	if err != nil {
		b.Fatal(err)
	}
	dir, taken := b.TempDir(), make(map[string]tree.Digest)
	for b.Loop() {
		file := filepath.Join(dir, fmt.Sprint(len(taken)))
		taken[file] = backUpTo(b, nodes[len(taken)%3], file)
	}
	b.ReportMetric(float64(nodes[0].Tree().Revision()-before.Revision())/b.Elapsed().Seconds(), "writes/s")
	acked := stop()
	for file, digest := range taken {
		content, fileErr := os.ReadFile(file)
		read, err := cluster.ReadBackup(bytes.NewReader(content))
		if err := cmp.Or(fileErr, err); err != nil || read.Tree.Digest() != digest {
			b.Fatalf("a backup is not read with its digest %v: %v", digest, err)
		}
		mustBeAfter(b, read.Tree, acked)
	}
}

// writeAtRate writes the items round-robin, at most rate per second, until stop is called. stop
// returns the writes in revision order.
func writeAtRate(b *testing.B, nodes []*cluster.Node, items, rate int) (stop func() []ackedWrite) {
	const writers = 5000
	ctx, cancel := context.WithCancel(b.Context())
	acked := make([][]ackedWrite, writers)
	var writing sync.WaitGroup
	began := time.Now()
	for w := range writers {
		writing.Go(func() {
			for i := w; ctx.Err() == nil; i += writers {
				time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(rate))))
				key, value := fmt.Sprint(w, "-", i%items/writers), fmt.Sprintf("%128d", i)
				revision, err := nodes[w%len(nodes)].Set(b.Context(), tree.Path{"items", key}, value)
				if err != nil {
					b.Error(err)
					return
				}
				acked[w] = append(acked[w], ackedWrite{revision, key, value})
			}
		})
	}
	return func() []ackedWrite {
		cancel()
		writing.Wait()
		all := slices.Concat(acked...)
		slices.SortFunc(all, func(a, b ackedWrite) int { return cmp.Compare(a.revision, b.revision) })
		return all
	}
}

// ackedWrite is an acknowledged write.
type ackedWrite struct {
	revision   uint64
	key, value string
}

// mustBeAfter checks that got reflects the writes up to its revision.
func mustBeAfter(b *testing.B, got *tree.Tree, writes []ackedWrite) {
	b.Helper()
	want := make(map[string]string)
	for _, w := range writes {
		if w.revision <= got.Revision() {
			want[w.key] = w.value
		}
	}
	items, _ := got.Get(tree.Path{"items"})
	if items.Len() != len(want) {
		b.Errorf("revision %d has %d items, want %d", got.Revision(), items.Len(), len(want))
	}
	for key, value := range want {
		if item, ok := items.Child(key); !ok || item.Value().Str() != value {
			b.Fatalf("revision %d has %q as %v, want %q", got.Revision(), key, item.Value(), value)
		}
	}
}

func backUpTo(tb testing.TB, node *cluster.Node, name string) tree.Digest {
	var wrote cluster.Backup
	file, err := os.Create(name)
	if err == nil {
		wrote, err = node.Backup(tb.Context(), file)
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		tb.Fatal(err)
	}
	return wrote.Tree.Digest()
}

// longestWrite writes until done is closed, and returns the highest latency.
func longestWrite(ctx context.Context, node *cluster.Node, done <-chan struct{}) (longest time.Duration) {
	for i := 0; ; i++ {
		select {
		case <-done:
			return longest
		default:
		}
		began := time.Now()
		if _, err := node.Set(ctx, tree.Path{"beside"}, i); err != nil {
			return longest
		}
		longest = max(longest, time.Since(began))
	}
}
