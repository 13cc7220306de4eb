package tree

import (
	"cmp"
	"fmt"
	"testing"
)

// fieldsOf returns an object with n children, whose keys come from fieldKey.
func fieldsOf(n int, value func(i int) Value) Value {
	members := map[string]Value{}
	for i := range n {
		members[fieldKey(i)] = value(i)
	}
	return ObjectValue(members)
}

func fieldKey(i int) string { return fmt.Sprintf("field_%02d", i) }

// mixedField returns a number or a short string.
func mixedField(i int) Value {
	if i%2 == 0 {
		return IntValue(int64(1000 * i))
	}
	return StringValue(fmt.Sprint("value-", i))
}

// BenchmarkSmallMaps publishes one write at a time to maps on both sides of the limits of packing.
func BenchmarkSmallMaps(b *testing.B) {
	at := Path{"app", "map"}
	var paths []Path
	for i := range 100 {
		paths = append(paths, at.Child(fieldKey(i)))
	}
	entry := fieldsOf(4, mixedField)
	run := func(name string, n int, value func(int) Value, write func(e *Edit, i int) error) {
		b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
			e := New().Edit()
			must(b, e.Set(Path{"other"}, fieldsOf(100, mixedField)))
			must(b, e.Set(at, fieldsOf(n, value)))
			tr := e.Tree()
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				e := tr.Edit()
				Internals.KeepJournal(e)
				if err := write(e, i); err != nil {
					b.Fatal(err)
				}
				tr = e.Tree()
			}
		})
	}
	for _, n := range []int{8, 24, 50} {
		run("counters", n, mixedField, func(e *Edit, i int) error { return e.Set(paths[i%n], IntValue(int64(i))) })
	}
	for _, n := range []int{8, 12, 20, 45, 55} {
		run("queue", n, func(int) Value { return entry }, func(e *Edit, i int) error {
			if i%2 == 0 {
				return e.Set(paths[(i/2+n)%len(paths)], entry)
			}
			return e.Remove(paths[i/2%len(paths)])
		})
	}
	for _, n := range []int{32, 60, 63} {
		run("hovering", n, mixedField, func(e *Edit, i int) error {
			if i%2 == 0 {
				return e.Set(paths[n], IntValue(1))
			}
			return e.Remove(paths[n])
		})
	}
}

// BenchmarkWideField reads one field of one of many records.
func BenchmarkWideField(b *testing.B) {
	for _, c := range []struct{ records, fields int }{{1, 40}, {8, 12}, {20, 5}, {100, 8}, {100, 24}, {100, 40}, {10_000, 40}} {
		b.Run(fmt.Sprintf("%dx%d", c.records, c.fields), func(b *testing.B) {
			e, record := New().Edit(), fieldsOf(c.fields, mixedField)
			for i := range c.records {
				must(b, e.Set(Path{"records", fieldKey(i)}, record))
			}
			tr, paths := e.Tree(), make([]Path, max(c.records, c.fields))
			for i := range paths {
				paths[i] = Path{"records", fieldKey(i * 7919 % c.records), fieldKey(i % c.fields)}
			}
			for i := 0; b.Loop(); i++ {
				if _, exists := tr.Get(paths[i%len(paths)]); !exists {
					b.Fatal("the field is missing")
				}
			}
		})
	}
}

// BenchmarkOverwrite does what each replica does with the write of a record whose fields all change: it
// decodes the value, applies it, publishes the tree and encodes the journal, for 64 writes at a time.
func BenchmarkOverwrite(b *testing.B) {
	flat := func(n int) Value { return fieldsOf(8, func(i int) Value { return mixedField(2*n + i) }) }
	nested := func(n int) Value {
		return fieldsOf(8, func(i int) Value {
			switch v := mixedField(2*n + i); i {
			case 0:
				return fieldsOf(2, func(int) Value { return v })
			case 7:
				return ArrayValue(v, v)
			default:
				return v
			}
		})
	}
	for name, record := range map[string]func(int) Value{"flat": flat, "nested": nested} {
		b.Run(name, func(b *testing.B) {
			const records, batch = 1024, 64
			encoded := [][]byte{Internals.AppendValue(nil, record(1)), Internals.AppendValue(nil, record(2))}
			e, paths := New().Edit(), make([]Path, records)
			for i := range paths {
				paths[i] = Path{"records", fieldKey(i)}
				must(b, e.Set(paths[i], record(0)))
			}
			var history []byte
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if i%batch == 0 {
					tr := e.Tree()
					for _, write := range Internals.Journal(e) {
						history, _ = Internals.AppendWrite(history[:0], write, 1<<20)
					}
					e = tr.Edit()
					Internals.KeepJournal(e)
					Internals.GrowJournal(e, batch)
				}
				v, _, err := Internals.ConsumeValue(encoded[i/records%2])
				if err = cmp.Or(err, e.Replace(paths[i%records], v)); err != nil {
					b.Fatal(err)
				}
				e.Commit()
			}
		})
	}
}
