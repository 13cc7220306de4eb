package tree

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// nestedWrites draws writes that take nested items across each limit of packing.
type nestedWrites struct {
	*rand.Rand
	// scale multiplies the lengths of long strings and lists: 1 reaches narrowLimits, and 2 keepLimits.
	scale int
}

func (w nestedWrites) key() string { return []string{"a", "b", "0", "1"}[w.IntN(4)] }

func (w nestedWrites) path() Path { return Path{w.key(), w.key(), w.key(), w.key()}[:1+w.IntN(4)] }

func (w nestedWrites) list(longest, depth int) Value {
	return ArrayValue(series(w.IntN(longest+1), func() Value { return w.value(depth) })...)
}

func (w nestedWrites) value(depth int) Value {
	switch n := w.IntN(30 + 60*min(depth, 1)); {
	case n == 0 && w.IntN(10) == 0:
		return LinkValue(w.path())
	case n < 2:
		return StringValue(strings.Repeat("x", w.IntN(600*w.scale)))
	case n < 30:
		return []Value{{}, IntValue(1), IntValue(2), FloatValue(1), StringValue("é"), BytesValue(nil), ObjectValue(nil)}[w.IntN(7)]
	case n < 33:
		return w.list(36*w.scale, 0)
	case n < 50:
		return w.list(3, depth-1)
	}
	members := map[string]Value{}
	for range 4 {
		key := w.key()
		members[key] = w.value(depth - 1)
	}
	return ObjectValue(members)
}

func (w nestedWrites) apply(e *Edit) error {
	switch p := w.path(); w.IntN(7) {
	case 0, 1:
		return e.Remove(p)
	case 2:
		return e.Replace(p, w.value(3))
	case 3:
		return e.Splice(p, w.IntN(3), w.list(3, 1))
	default:
		return e.Set(p, w.value(w.IntN(4)))
	}
}

// describeItems writes everything that the methods of Item report about i and its descendants.
func describeItems(w io.Writer, i Item) {
	next, isArray := i.NextIndex()
	fmt.Fprintln(w, i.Key(), int(i.Kind()), i.IsLeaf(), i.Len(), i.Count(), i.Bytes(), i.Position("a"), next, isArray,
		i.Created(), i.Modified(), i.Version(), i.Newest(), i.Equivalent(i.Value()))
	for _, child := range i.Children() {
		describeItems(w, child)
	}
}

// describeNarrow writes the estimates of feature level 6 for i and its descendants, and checks that none has risen since.
func describeNarrow(t *testing.T, w io.Writer, i Item) {
	fmt.Fprintln(w, Internals.NarrowMemory(i), Internals.NarrowPackingSaves(i), Internals.NarrowMemoryAt(i.Value(), "k"))
	if Internals.PackingSaves(i) < Internals.NarrowPackingSaves(i) {
		t.Fatalf("%v counts more than at level 6", i.Value())
	}
	for _, child := range i.Children() {
		describeNarrow(t, w, child)
	}
}

// The hashes cover what release 86f8da97 computes, which packs no nested item, apart from its memory estimate.
// At scale 2 they are those of release 21d5edaf, with its names for the estimates in describeNarrow.
// Never change them: the logs of those releases must replay to the same state.
func TestPackingChangesNothingThatAReleaseReports(t *testing.T) {
	tier.Long(t)
	var queries []Query
	for _, text := range []string{`a.b`, `a[] {a, b {a}}`, `b[a.b = 1] {a[]}`, `a.a[b > 1]`} {
		q, err := ParseQueryText(text)
		must(t, err)
		queries = append(queries, q)
	}
	for _, c := range []struct {
		seeds uint64
		scale int
		want  string
	}{{10, 1, "6176e09f1bfd8ec1"}, {12, 2, "c1101e69cb3d558f"}, {1000, 1, "3e7c43ff27f44a52"}, {150, 2, "a89704a2173e805c"}}[:tier.Pick(2, 4)] {
		sum := sha256.New()
		for seed := range c.seeds {
			w, trees := nestedWrites{rand.New(rand.NewPCG(seed, 11)), c.scale}, []*Tree{New()}
			for round := range 40 {
				old := trees[round]
				e := old.Edit()
				Internals.KeepJournal(e)
				for range 1 + w.IntN(4) {
					fmt.Fprintln(sum, w.apply(e) == nil)
					e.Commit()
				}
				for _, write := range Internals.Journal(e) {
					encoded, _ := Internals.AppendWrite(nil, write, 1<<20)
					sum.Write(encoded)
				}
				switch earlier := trees[w.IntN(len(trees))]; w.IntN(12) {
				case 0:
					Internals.RestoreAt(e, earlier, 0, w.IntN(2) == 0)
				case 1:
					fmt.Fprintln(sum, e.Move(w.path(), w.path()) == nil)
				}
				for _, q := range queries {
					work := 60
					v, exists, err := Internals.EvalBounded(e, q, &work)
					fmt.Fprintln(sum, Internals.AppendValue(nil, v), exists, err == nil, work)
				}
				next := e.Tree()
				for change := range Diff(old, next) {
					fmt.Fprintln(sum, []string(change.Path), change.Old.Newest(), change.New.Newest())
				}
				var encoded bytes.Buffer
				must(t, next.Encode(io.MultiWriter(sum, &encoded)))
				decoded, err := Decode(&encoded)
				must(t, err)
				checkCopiesAgree(t, next, decoded)
				if describeItems(sum, next.Root()); c.scale > 1 {
					describeNarrow(t, sum, next.Root())
				}
				trees = append(trees, next)
			}
		}
		if got := fmt.Sprintf("%.8x", sum.Sum(nil)); got != c.want {
			t.Errorf("%d seeds: got %s, want %s", c.seeds, got, c.want)
		}
	}
}
