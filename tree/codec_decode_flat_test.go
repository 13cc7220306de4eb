package tree

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// decodeItems decodes the items in payloads, and describes everything that results. It ignores the trailer, so
// that damaged items are accepted if they are well-formed.
func decodeItems(t testing.TB, noShortcut bool, limit int64, payloads []string) string {
	d := decoder{blocks: blockReader{r: bytes.NewReader(forged(trailer{}, payloads...))}, workers: inlineWorkers{}, limit: limit, noShortcut: noShortcut}
	must(t, d.blocks.header())
	root, err := d.record(new(record), nil)
	var out strings.Builder
	fmt.Fprintln(&out, err, []string(d.path), d.blocks.offset, d.blocks.payload.at, d.items, d.bytes, d.saved)
	if err == nil {
		new(digester).record(root)
		describeRecord(&out, root)
	}
	return out.String()
}

// describeRecord writes r and its descendants as they are stored.
func describeRecord(out *strings.Builder, r *record) {
	c := r.contents
	c.ref = nil
	fmt.Fprintf(out, "%q %d %d %d %v %v %v %x %x\n", r.key, r.created, r.modified, r.version, r.digest, c, r.totals(), Internals.AppendValue(nil, r.value()), r.contents.block())
	if r.contents.isPaged() {
		for child := range r.contents.all() {
			describeRecord(out, child)
		}
	}
}

// compareDecoders checks that flatChildren makes no difference.
func compareDecoders(t testing.TB, limit int64, payloads ...string) {
	t.Helper()
	if got, want := decodeItems(t, false, limit, payloads), decodeItems(t, true, limit, payloads); got != want {
		t.Fatalf("%.300q within %d:\ngot  %.600s\nwant %.600s", payloads, limit, got, want)
	}
}

// parentItem encodes an object or array with its children.
func parentItem(key string, tag byte, children ...string) string {
	return item(key, 1, 2, 2, string([]byte{tag, byte(len(children))})) + strings.Join(children, "")
}

func leafItem(key string, v Value) string {
	return item(key, 1, 0, 1, string(Internals.AppendValue(nil, v)))
}

// flatSample has every kind of leaf and of metadata, in parents whose keys are the same, or are in part.
func flatSample() string {
	fields := []string{
		leafItem("2", Value{}), leafItem("10", BoolValue(true)), leafItem("", BoolValue(false)),
		item("a", 300, 0, 1, string(Internals.AppendValue(nil, IntValue(-70_000)))), item("b", 1, 200, 130, string(Internals.AppendValue(nil, FloatValue(math.MaxFloat64)))),
		item("c", math.MaxUint64-1, 1, 2, string(Internals.AppendValue(nil, StringValue("é")))), leafItem("é", BytesValue([]byte{0xff})),
	}
	return parentItem("", tagObject,
		parentItem("a", tagObject, fields...), parentItem("b", tagObject, fields...), parentItem("c", tagObject, fields[0], fields[3], fields[4]),
		parentItem("d", tagArray, leafItem("0", StringValue(""))), parentItem("e", tagObject, fields[0], leafItem("link", LinkValue(Path{"a"}))))
}

func TestFlatDecodingTreatsDamageLikeTheGeneralPath(t *testing.T) {
	whole := flatSample()
	compareDecoders(t, 0, whole)
	for at := range len(whole) {
		before, was, after := whole[:at], whole[at], whole[at+1:]
		compareDecoders(t, 0, before)
		compareDecoders(t, 0, before, whole[at:])
		compareDecoders(t, 0, before+after)
		compareDecoders(t, 0, before+string([]byte{was | 0x80, 0})+after) // a varint that is not minimal
		replacements := []byte{0, was + 1, was - 1, was ^ 0x80, '_', 0xff}
		for b := range tier.Pick(0, 256) {
			replacements = append(replacements, byte(b))
		}
		for _, b := range replacements {
			compareDecoders(t, 0, before+string([]byte{b})+after)
		}
	}
}

func TestFlatDecodingHasTheLimitsOfTheGeneralPath(t *testing.T) {
	fields := func(n int) (items []string) {
		for i := range n {
			items = append(items, leafItem(fieldKey(i), mixedField(i)))
		}
		return items
	}
	for n := range maxKeptChildren + 2 {
		compareDecoders(t, 0, parentItem("", tagObject, fields(n)...))
	}
	for over := -1; over <= 1; over++ {
		compareDecoders(t, 0, parentItem("", tagObject, leafItem("", StringValue(strings.Repeat("x", maxPackedBytes+over)))))
		compareDecoders(t, 0, parentItem("", tagObject, leafItem("a", BytesValue(make([]byte, maxPackedBytes-10+over))), leafItem("b", Value{})))
		compareDecoders(t, 0, parentItem("", tagObject, leafItem(strings.Repeat("k", MaxKeyBytes+over), Value{})))
		compareDecoders(t, 0, root(1)+strings.Repeat(item("a", 1, 0, 1, "\x08\x01"), MaxDepth-1+over)+leafItem("a", Value{}))
	}
	var rows []string
	for i := range 20 {
		rows = append(rows, parentItem(indexKey(i), tagObject, fields(8)...))
	}
	for limit := int64(1); limit < 6000; limit += 50 {
		compareDecoders(t, limit, parentItem("", tagObject, rows...))
	}
}

func TestFlatDecodingOfRandomTrees(t *testing.T) {
	for seed := range uint64(tier.Pick(30, 1000)) {
		w, e := nestedWrites{rand.New(rand.NewPCG(seed, 13)), 2}, New().Edit()
		for range 30 {
			_ = w.apply(e) // a rejected write changes nothing
			e.Commit()
		}
		var items encoder
		items.record(e.Tree().root)
		compareDecoders(t, 0, string(items.buf))
		for range 5 {
			damaged := slices.Clone(items.buf)
			damaged[w.IntN(len(damaged))] ^= 1 << w.IntN(8)
			compareDecoders(t, 0, string(damaged))
		}
	}
}

func TestFlatRecordIsDecodedWithThreeAllocations(t *testing.T) {
	const records = 1000
	form := encode(t, func() *Tree {
		e := New().Edit()
		must(t, e.Set(Path{"rows"}, fieldsOf(records, func(int) Value { return fieldsOf(8, mixedField) })))
		return e.Tree()
	}())
	allocations := testing.AllocsPerRun(1, func() {
		_, err := Decode(bytes.NewReader(form))
		must(t, err)
	})
	if allocations > 3.2*records {
		t.Errorf("%v allocations for %d records, want a record, a key and a block for each, and the pages", allocations, records)
	}
}

// FuzzDecodeFlat compares flatChildren with the general path, on one payload or two.
func FuzzDecodeFlat(f *testing.F) {
	f.Add(flatSample(), "", uint16(0))
	f.Add(root(2)+leafItem("a", IntValue(1)), leafItem("b", IntValue(2)), uint16(1))
	f.Fuzz(func(t *testing.T, first, second string, limit uint16) {
		compareDecoders(t, int64(limit), first, second)
	})
}
