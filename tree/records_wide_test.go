package tree_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/samples"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const wideRecords = 500

func valuesOf(shape samples.Shape) func(int) tree.Value {
	return func(i int) tree.Value {
		v, _ := tree.ValueOf(shape.Record(i))
		return v
	}
}

// setInEach writes a value to the path below each record of a recordTree.
func setInEach(t *testing.T, e *tree.Edit, value func(int) tree.Value, below ...string) *tree.Tree {
	for i := 100_000; i < 100_000+wideRecords; i++ {
		if err := e.Set(append(tree.Path{"users", fmt.Sprint(i)}, below...), value(i)); err != nil {
			t.Fatal(err)
		}
		e.Commit()
	}
	return e.Tree()
}

func TestWideRecordsCountTheirHeapAndAtMostThreeTimesTheirJSON(t *testing.T) {
	tier.Long(t)
	// A cluster that has run for long has revisions of four bytes.
	later := func(old *tree.Tree) *tree.Edit {
		e := old.Edit()
		tree.Internals.RestoreAt(e, old, old.Revision()+100_000_000, false)
		return e
	}
	for _, shape := range samples.Wide() {
		value := valuesOf(shape)
		text, _ := value(1).MarshalJSON()
		before := heapBytes()
		records := setInEach(t, later(tree.New()), value)
		fresh := (heapBytes() - before) / wideRecords
		records = setInEach(t, later(records), func(i int) tree.Value { return value(i + 1) })
		edited := (heapBytes() - before) / wideRecords
		counted := records.Root().Memory() / wideRecords
		t.Logf("%s: JSON %d, counted %d (%d at level 6), heap %d (%d after every field has changed)",
			shape.Name, len(text), counted, tree.Internals.NarrowMemory(records.Root())/wideRecords, fresh, edited)
		if max(fresh, edited) > counted || counted > 3*int64(len(text)) {
			t.Errorf("%s: the count is below the heap, or above three times the JSON", shape.Name)
		}
	}
}

func textOf(size int) func(int) tree.Value {
	return func(int) tree.Value { return tree.StringValue(strings.Repeat("x", size)) }
}

// articles returns records that are mostly one text.
func articles(t *testing.T) *tree.Tree {
	return setInEach(t, recordTree(t, wideRecords, customerValue).Edit(), textOf(3500), "text")
}

func TestUnpackedRecordDoesNotKeepItsBlock(t *testing.T) {
	before := heapBytes()
	records := setInEach(t, articles(t).Edit(), textOf(5000), "text")
	if heap := heapBytes() - before; heap > records.Root().Memory() {
		t.Errorf("the records take %d bytes, and count %d", heap, records.Root().Memory())
	}
}

func TestJournalOfSmallWritesDoesNotKeepWideBlocks(t *testing.T) {
	for _, below := range []tree.Path{{"name"}, {"address", "city"}, {"address"}} {
		e := articles(t).Edit()
		before := heapBytes()
		tree.Internals.KeepJournal(e)
		tree.Internals.GrowJournal(e, wideRecords)
		setInEach(t, e, textOf(3), below...)
		heap, counted := heapBytes()-before, 0
		for _, write := range tree.Internals.Journal(e) {
			counted += write.Bytes()
		}
		if max(heap, int64(counted)) > 1200*wideRecords {
			t.Errorf("a write of %v keeps %d bytes, and counts %d", below, heap/wideRecords, counted/wideRecords)
		}
	}
}

func TestResultsDoNotKeepReplacedBlocks(t *testing.T) {
	tier.Long(t)
	for name, queries := range map[string]func() []tree.Query{
		"a field of each record": func() (all []tree.Query) {
			for i := range wideRecords {
				all = append(all, tree.Subtree(tree.Path{"users", fmt.Sprint(100_000 + i), []string{"name", "address"}[i%2]}))
			}
			return all
		},
		"a pattern":       parsed(t, `users[match *.address]`),
		"a nested filter": parsed(t, `users[age > 0] {name, tags[limit 1]}`),
	} {
		old := articles(t)
		var results []*tree.Result
		for _, q := range queries() {
			results = append(results, q.Result(old))
			results[len(results)-1].Value()
		}
		before := heapBytes()
		next := setInEach(t, old.Edit(), textOf(3), "team")
		for i := range results {
			results[i] = results[i].Next(old, next)
		}
		if grown := (heapBytes() - before) / wideRecords; grown > 500 {
			t.Errorf("%s: a write of another field leaves %d bytes", name, grown)
		}
		runtime.KeepAlive(results)
		runtime.KeepAlive(next)
	}
}

// A watch that fitted in a node's account must still fit once its records are packed.
func TestMatchesOfShortFieldsCountNoMoreInPackedRecords(t *testing.T) {
	packed := setInEach(t, articles(t).Edit(), textOf(64), "short")
	unpacked := setInEach(t, packed.Edit(), textOf(5000), "text")
	for _, text := range []string{`users[match *.age]`, `users[match *.name]`, `users[match *.short]`} {
		q := parsed(t, text)()[0]
		counted, _ := tree.Internals.MemoryOfResult(q.Result(packed))
		if want, _ := tree.Internals.MemoryOfResult(q.Result(unpacked)); counted > want {
			t.Errorf("%s counts %d bytes, and %d without packing", text, counted, want)
		}
		if bound, want := tree.Internals.ResultMemory(q, packed), tree.Internals.ResultMemory(q, unpacked); bound > want {
			t.Errorf("%s reserves %d bytes, and %d without packing", text, bound, want)
		}
	}
}

func TestMatchesInPackedRecordsCountTheirHeap(t *testing.T) {
	tier.Long(t)
	for _, key := range []string{"bio", strings.Repeat(`"escapes"`, 8)} {
		for _, size := range []int{64, 65, 300} {
			old := setInEach(t, articles(t).Edit(), textOf(size), key)
			q := parsed(t, fmt.Sprintf("users[match *.%v]", tree.Path{key}))()[0]
			next := setInEach(t, old.Edit(), textOf(3), "team")
			result := q.Result(old).Next(old, next)
			heap := heapBytes()
			counted, _ := tree.Internals.MemoryOfResult(result)
			heap -= heapBytes()
			if bound := tree.Internals.ResultMemory(q, next); heap < 100*wideRecords || heap > min(counted, bound) {
				t.Errorf("%s of %d bytes: the result takes %d bytes, counts %d and reserves %d", key, size, heap, counted, bound)
			}
		}
	}
}

func parsed(t *testing.T, text string) func() []tree.Query {
	q, err := tree.ParseQueryText(text)
	if err != nil {
		t.Fatal(err)
	}
	return func() []tree.Query { return []tree.Query{q} }
}
