package tree_test

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"testing"

	"example.com/gstate/tree"
)

// account is a typical record of a service: eight fields and 169 bytes of JSON.
type account struct {
	Name    string  `json:"name"`
	Email   string  `json:"email"`
	Age     int     `json:"age"`
	Active  bool    `json:"active"`
	Score   float64 `json:"score"`
	Team    string  `json:"team"`
	Created string  `json:"created"`
	Logins  int     `json:"logins"`
}

func accountValue(i int) tree.Value {
	v, _ := tree.ValueOf(account{
		fmt.Sprint("User ", i), fmt.Sprintf("user%d@example.org", i), 18 + i%60, i%2 == 1,
		float64(i) / 7, fmt.Sprint("team-", i%100), "2026-01-02T03:04:05Z", i % 1000,
	})
	return v
}

func accountTree(tb testing.TB, n int) *tree.Tree {
	e := tree.New().Edit()
	for i := range n {
		if err := e.Set(tree.Path{"users", fmt.Sprint(100_000 + i)}, accountValue(100_000+i)); err != nil {
			tb.Fatal(err)
		}
		e.Commit()
	}
	return e.Tree()
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func BenchmarkRecords(b *testing.B) {
	const n = 100_000
	before := heapBytes()
	t := accountTree(b, n)
	heap := heapBytes() - before
	paths := make([]tree.Path, n)
	for i := range paths {
		paths[i] = tree.Path{"users", fmt.Sprint(100_000 + i*7919%n), "logins"}
	}
	b.Run("get and decode", func(b *testing.B) {
		var a account
		for i := 0; b.Loop(); i++ {
			item, _ := t.Get(paths[i%n][:2])
			_ = item.Decode(&a)
		}
		b.ReportMetric(float64(heap)/n, "heap-B/record")
		b.ReportMetric(float64(t.Root().Memory())/n, "estimated-B/record")
	})
	for name, text := range map[string]string{"filter": `users[age > 76] {name}`, "select": `users[] {name, team}`} {
		query, err := tree.ParseQueryText(text)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				query.Eval(t)
			}
		})
	}
	write := func(depth int, value func(i int) tree.Value) func(*testing.B) {
		return func(b *testing.B) {
			e := t.Edit()
			for i := 0; b.Loop(); i++ {
				_ = e.Replace(paths[i%n][:depth], value(i))
				if e.Commit(); i%64 == 0 {
					e.Tree()
				}
			}
		}
	}
	others := []tree.Value{accountValue(1), accountValue(2), accountValue(3)}
	b.Run("write one field", write(3, func(i int) tree.Value { return tree.IntValue(int64(i)) }))
	b.Run("write all fields", write(2, func(i int) tree.Value { return others[i%3] }))
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			_ = t.Encode(io.Discard)
		}
	})
	b.Run("decode", func(b *testing.B) {
		var encoded bytes.Buffer
		_ = t.Encode(&encoded)
		for b.Loop() {
			_, _ = tree.Decode(bytes.NewReader(encoded.Bytes()))
		}
	})
}

func TestHalfAMillionRecordsFitInAQuarterOfAGibibyte(t *testing.T) {
	const n, limit = 20_000, (1<<30 - 16<<20) / 4 / 500_000
	before := heapBytes()
	accounts := accountTree(t, n)
	heap, estimate := (heapBytes()-before)/n, accounts.Root().Memory()/n
	if heap > estimate || estimate > limit {
		t.Errorf("a record takes %d bytes and is estimated at %d; want at most %d", heap, estimate, limit)
	}
	runtime.KeepAlive(accounts)
}
