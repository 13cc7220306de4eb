package tree_test

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"testing"

	"example.com/gstate/internal/testkit/tier"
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

// customer is an account with a nested struct and a slice.
type customer struct {
	account
	Address address  `json:"address"`
	Tags    []string `json:"tags"`
}

type address struct {
	Street string `json:"street"`
	City   string `json:"city"`
	Zip    int    `json:"zip"`
}

func newAccount(i int) account {
	return account{
		fmt.Sprint("User ", i), fmt.Sprintf("user%d@example.org", i), 18 + i%60, i%2 == 1,
		float64(i) / 7, fmt.Sprint("team-", i%100), "2026-01-02T03:04:05Z", i % 1000,
	}
}

func accountValue(i int) tree.Value {
	v, _ := tree.ValueOf(newAccount(i))
	return v
}

func customerValue(i int) tree.Value {
	home := address{fmt.Sprint(i%500, " Main Street"), fmt.Sprint("City ", i%50), i % 90_000}
	v, _ := tree.ValueOf(customer{newAccount(i), home, []string{fmt.Sprint("plan-", i%4), fmt.Sprint("region-", i%9)}})
	return v
}

func recordTree(tb testing.TB, n int, record func(i int) tree.Value) *tree.Tree {
	e := tree.New().Edit()
	for i := range n {
		if err := e.Set(tree.Path{"users", fmt.Sprint(100_000 + i)}, record(100_000+i)); err != nil {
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

func BenchmarkRecords(b *testing.B)       { benchmarkRecords[account](b, accountValue) }
func BenchmarkNestedRecords(b *testing.B) { benchmarkRecords[customer](b, customerValue) }

func benchmarkRecords[T any](b *testing.B, record func(i int) tree.Value) {
	const n = 100_000
	before := heapBytes()
	t := recordTree(b, n, record)
	heap := heapBytes() - before
	paths := make([]tree.Path, n)
	for i := range paths {
		paths[i] = tree.Path{"users", fmt.Sprint(100_000 + i*7919%n), "logins"}
	}
	b.Run("get and decode", func(b *testing.B) {
		var a T
		for i := 0; b.Loop(); i++ {
			item, _ := t.Get(paths[i%n][:2])
			_ = item.Decode(&a)
		}
		b.ReportMetric(float64(heap)/n, "heap-B/record")
		b.ReportMetric(float64(t.Root().Memory())/n, "estimated-B/record")
	})
	for name, text := range map[string]string{
		"filter": `users[age > 76] {name}`, "filter below": `users[address.zip < 9] {name}`,
		"select": `users[] {name, team}`, "select below": `users[] {address {city}, tags}`,
	} {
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
	others := []tree.Value{record(1), record(2), record(3)}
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

// recordMemory returns the heap and the estimate for one record.
func recordMemory(t *testing.T, record func(i int) tree.Value) (heap, estimate int64) {
	const n = 20_000
	before := heapBytes()
	records := recordTree(t, n, record)
	heap = (heapBytes() - before) / n
	return heap, records.Root().Memory() / n
}

func TestHalfAMillionRecordsFitInAQuarterOfAGibibyte(t *testing.T) {
	const limit = (1<<30 - 16<<20) / 4 / 500_000
	if heap, estimate := recordMemory(t, accountValue); heap > estimate || estimate > limit {
		t.Errorf("a record takes %d bytes and is estimated at %d; want at most %d", heap, estimate, limit)
	}
}

func TestNestedRecordTakesAtMostTwiceTheMemoryOfAFlatOne(t *testing.T) {
	tier.Long(t)
	flatHeap, flatEstimate := recordMemory(t, accountValue)
	if heap, estimate := recordMemory(t, customerValue); heap > estimate || heap > 2*flatHeap || estimate > 2*flatEstimate {
		t.Errorf("a nested record takes %d bytes and is estimated at %d; a flat one %d and %d", heap, estimate, flatHeap, flatEstimate)
	}
}

// An overwritten leaf shares memory with the block that it was packed in.
func TestJournalCountsTheBlocksThatItKeeps(t *testing.T) {
	const n = 20_000
	e, path := recordTree(t, 100, customerValue).Edit(), tree.Path{"users", "100000", "address", "zip"}
	before := heapBytes()
	tree.Internals.KeepJournal(e)
	tree.Internals.GrowJournal(e, n)
	for i := range n {
		if err := e.Set(path, tree.IntValue(int64(i))); err != nil {
			t.Fatal(err)
		}
	}
	heap, estimate := heapBytes()-before, int64(0)
	for _, write := range tree.Internals.Journal(e) {
		estimate += int64(write.Bytes())
	}
	if heap > estimate*5/4 {
		t.Errorf("a write keeps %d bytes, and is estimated at %d", heap/n, estimate/n)
	}
}
