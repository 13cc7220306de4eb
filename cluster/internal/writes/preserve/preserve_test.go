package preserve_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

// update does what Ref.Update does, for a type that is known only at run time.
func update(t *testing.T, stored tree.Value, typ reflect.Type, change func(reflect.Value)) tree.Value {
	t.Helper()
	return updateBy(t, preserve.Merge, stored, typ, change)
}

type mergeFunc func(stored, known, written tree.Value, t preserve.Type) (tree.Value, error)

func updateBy(t *testing.T, merge mergeFunc, stored tree.Value, typ reflect.Type, change func(reflect.Value)) tree.Value {
	t.Helper()
	read := func(v tree.Value) reflect.Value {
		value := reflect.New(typ)
		if err := v.Decode(value.Interface()); err != nil {
			t.Fatal(err)
		}
		return value.Elem()
	}
	value := read(stored)
	known := valueOf(t, value)
	change(value)
	written := valueOf(t, value)
	readsBack := func(v tree.Value) bool { return valueOf(t, read(v)).Equal(written) }
	fullRoundTrip := func(v tree.Value) tree.Value {
		full, _ := tree.FullValueOf(read(v).Interface())
		return full
	}
	merged, err := merge(stored, known, written, preserve.Type{ReadsBack: readsBack, FullRoundTrip: fullRoundTrip})
	if err != nil {
		t.Fatal(err)
	}
	return merged
}

func valueOf(t *testing.T, value reflect.Value) tree.Value {
	t.Helper()
	v, err := tree.ValueOf(value.Interface())
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestMerge(t *testing.T) {
	type route struct {
		Path string `json:"path,omitempty"`
		Up   bool   `json:"up"`
	}
	type config struct {
		Note   string           `json:"note"`
		Burst  int              `json:"burst"`
		Routes []route          `json:"routes"`
		Main   route            `json:"main,omitzero"`
		Backup *route           `json:"backup,omitempty"`
		ByHost map[string]route `json:"byHost"`
		Pair   [2]int           `json:"pair"`
		Any    map[string]any   `json:"any"`
	}
	const routes = `{"routes":[{"auth":1,"path":"a","up":true},{"auth":2,"path":"b","up":false}]}`
	for _, c := range []struct {
		name, stored string
		change       func(*config)
		want         string
	}{
		{"absent fields stay absent", `{"note":"x"}`, func(c *config) { c.Note = "y" }, `{"note":"y"}`},
		{"elements are reversed", routes, func(c *config) { slices.Reverse(c.Routes) },
			`{"routes":[{"auth":2,"path":"b","up":false},{"auth":1,"path":"a","up":true}]}`},
		{"an array with a gap", `{"routes":{"0":{"auth":1,"path":"a"},"2":{"auth":2,"path":"b"}}}`, func(c *config) { slices.Reverse(c.Routes) },
			`{"routes":[{"auth":2,"path":"b"},{"auth":1,"path":"a"}]}`},
		{"a struct becomes zero", `{"main":{"auth":1,"up":true}}`, func(c *config) { c.Main.Up = false }, `{"main":{"auth":1}}`},
		{"a struct was zero", `{"main":{"auth":1}}`, func(c *config) { c.Main.Up = true }, `{"main":{"auth":1,"up":true}}`},
		{"a pointer becomes nil", `{"backup":{"auth":1},"x":1}`, func(c *config) { c.Backup = nil }, `{"x":1}`},
		{"an entry is deleted", `{"byHost":{"a":{"auth":1},"b":{"auth":2}}}`, func(c *config) { delete(c.ByHost, "a") }, `{"byHost":{"b":{"auth":2}}}`},
		{"another spelling", `{"NOTE":"x","y":1}`, func(c *config) { c.Note = "y" }, `{"NOTE":"y","y":1}`},
		{"a Go array is too short", `{"pair":[1,2,3]}`, func(c *config) { c.Pair[0] = 7 }, `{"pair":[7,2,3]}`},
		{"a Go array is too long", `{"pair":[1]}`, func(c *config) { c.Pair[0] = 7 }, `{"pair":[7,0]}`},
		{"null is added", `{"any":{},"y":1}`, func(c *config) { c.Any["a"] = nil }, `{"any":{"a":null},"y":1}`},
	} {
		stored, err := tree.ParseJSON([]byte(c.stored))
		if err != nil {
			t.Fatal(err)
		}
		got := update(t, stored, reflect.TypeFor[config](), func(v reflect.Value) { c.change(v.Addr().Interface().(*config)) })
		if got.String() != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

type (
	marshaling   map[string]bool
	unmarshaling []string
)

func (marshaling) MarshalJSON() ([]byte, error)  { return []byte("[]"), nil }
func (*unmarshaling) UnmarshalJSON([]byte) error { return nil }

func TestOnlyAStoredTypeWithAJSONMethodMayReorder(t *testing.T) {
	type plain struct {
		Next    []*plain
		Due     *time.Time
		Any     any
		Ignored marshaling `json:"-"`
		_       marshaling
	}
	type inner struct{ Set unmarshaling }
	for typ, want := range map[reflect.Type]bool{
		reflect.TypeFor[plain]():                       false,
		reflect.TypeFor[marshaling]():                  true,
		reflect.TypeFor[map[string][][1]*marshaling](): true,
		reflect.TypeFor[struct{ marshaling }]():        true,
		reflect.TypeFor[struct{ inner }]():             true,
	} {
		if got := preserve.MayReorder(typ); got != want {
			t.Errorf("%v: got %v, want %v", typ, got, want)
		}
	}
}

// Each Update asks, and a type can be far larger than its value. A search of this many types allocates.
func TestTypeIsSearchedForJSONMethodsOnlyOnce(t *testing.T) {
	typ := reflect.TypeFor[int]()
	for range 20 {
		typ = reflect.SliceOf(typ)
	}
	if allocations := testing.AllocsPerRun(100, func() { preserve.MayReorder(typ) }); allocations > 0 {
		t.Errorf("%v allocations for each call, want 0", allocations)
	}
}

// The oracle is a struct with the fields of both versions, to which the same change is made.
func TestMergeChangesOnlyWhatTheFunctionChanged(t *testing.T) {
	for seed := range uint64(500) {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		both, writer, updater := g.versions(0, false)
		state := reflect.New(writer).Elem()
		g.fill(state)
		stored := valueOf(t, state)

		edit := func(v reflect.Value) { editor{updater, seed, "edited"}.edit(v) }
		merged := update(t, stored, updater, edit)

		got, want := reflect.New(both), reflect.New(both)
		if err := stored.Decode(want.Interface()); err != nil {
			t.Fatal(err)
		}
		edit(want.Elem())
		if err := merged.Decode(got.Interface()); err != nil {
			t.Fatal(err)
		}
		if got, want := valueOf(t, got.Elem()), valueOf(t, want.Elem()); !got.Equal(want) {
			t.Fatalf("seed %d: %v on %v\n got %v\nwant %v", seed, updater, stored, got, want)
		}
		rewritten := updateBy(t, preserve.Rewrite, stored, updater, edit)
		got = reflect.New(both)
		if err := rewritten.Decode(got.Interface()); err != nil || !valueOf(t, got.Elem()).Equal(valueOf(t, want.Elem())) {
			t.Fatalf("seed %d: Rewrite made %v of %v, and Merge made %v; error %v", seed, rewritten, stored, merged, err)
		}
		if again := updateBy(t, preserve.Rewrite, rewritten, updater, func(reflect.Value) {}); !again.Equal(rewritten) {
			t.Fatalf("seed %d: a second Rewrite made %v of %v", seed, again, rewritten)
		}
		if same := update(t, stored, updater, func(v reflect.Value) { v.Field(0).SetString("x") }); same.Len() != stored.Len() {
			t.Fatalf("seed %d: a new ID added or removed fields of %v: %v", seed, stored, same)
		}
	}
}

type generator struct {
	*rand.Rand
	names int
}

// versions returns two random versions of a struct, and a struct with the fields of both. Each has
// the field ID. Inside an array, the second version embeds tree.Unknown.
func (g *generator) versions(depth int, inArray bool) (both, first, second reflect.Type) {
	id := reflect.StructField{Name: "ID", Type: reflect.TypeFor[string]()}
	fields := [3][]reflect.StructField{{id}, {id}, {id}}
	for i := range 1 + g.IntN(5) {
		var types [3]reflect.Type
		if depth < 3 && g.IntN(2) == 0 {
			kind := g.IntN(4)
			types[0], types[1], types[2] = g.versions(depth+1, inArray || kind == 0)
			wrap := []func(reflect.Type) reflect.Type{reflect.SliceOf, reflect.PointerTo,
				func(t reflect.Type) reflect.Type { return reflect.MapOf(id.Type, t) },
				func(t reflect.Type) reflect.Type { return t }}[kind]
			types = [3]reflect.Type{wrap(types[0]), wrap(types[1]), wrap(types[2])}
		} else {
			leaf := reflect.TypeOf([]any{"", 0, false}[g.IntN(3)])
			types = [3]reflect.Type{leaf, leaf, leaf}
		}
		tag, lacks := []reflect.StructTag{"", `json:",omitempty"`}[g.IntN(2)], 1+g.IntN(4)
		for version := range fields {
			if version != lacks {
				fields[version] = append(fields[version], reflect.StructField{Name: fmt.Sprint("F", i), Type: types[version], Tag: tag})
			}
		}
	}
	if inArray {
		fields[2] = append(fields[2], reflect.StructField{Name: "Unknown", Type: reflect.TypeFor[*tree.Unknown](), Anonymous: true})
	}
	return reflect.StructOf(fields[0]), reflect.StructOf(fields[1]), reflect.StructOf(fields[2])
}

func (g *generator) fill(v reflect.Value) {
	switch g.names++; v.Kind() {
	case reflect.String:
		v.SetString(fmt.Sprint("s", g.names))
	case reflect.Int:
		v.SetInt(g.Int64N(3))
	case reflect.Bool:
		v.SetBool(g.IntN(2) == 0)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		g.fill(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			g.fill(field)
		}
	case reflect.Slice:
		n := 2 + g.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			g.fill(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for _, key := range []string{"a", "b"} {
			entry := reflect.New(v.Type().Elem()).Elem()
			g.fill(entry)
			v.SetMapIndex(reflect.ValueOf(key), entry)
		}
	}
}

// editor makes random changes to the fields that typ has. They follow from the seed alone, so they
// can be repeated on a value of a wider type.
type editor struct {
	typ  reflect.Type
	seed uint64
	name string
}

func (e editor) edit(v reflect.Value) {
	r := rand.New(rand.NewPCG(e.seed, 1))
	inner := func(typ reflect.Type) editor { return editor{typ, r.Uint64(), fmt.Sprint("e", r.Uint64())} }
	switch chosen := r.IntN(3) == 0; v.Kind() {
	case reflect.String:
		if chosen {
			v.SetString(e.name)
		}
	case reflect.Int:
		if chosen {
			v.SetInt(r.Int64N(3))
		}
	case reflect.Bool:
		v.SetBool(v.Bool() != chosen)
	case reflect.Pointer:
		if !v.IsNil() {
			inner(e.typ.Elem()).edit(v.Elem())
		}
	case reflect.Struct:
		for i := 1; i < e.typ.NumField() && !e.typ.Field(i).Anonymous; i++ { // ID stays
			inner(e.typ.Field(i).Type).edit(v.FieldByName(e.typ.Field(i).Name))
		}
	case reflect.Map:
		if v.Len() > 0 {
			entry := reflect.New(v.Type().Elem()).Elem()
			entry.Set(v.MapIndex(reflect.ValueOf("a")))
			inner(e.typ.Elem()).edit(entry)
			v.SetMapIndex(reflect.ValueOf("a"), entry)
		}
		if chosen {
			v.SetMapIndex(reflect.ValueOf("b"), reflect.Value{})
		}
	case reflect.Slice:
		for i := range v.Len() {
			inner(e.typ.Elem()).edit(v.Index(i))
		}
		if chosen {
			r.Shuffle(v.Len(), reflect.Swapper(v.Interface()))
		}
		if v.Len() > 0 && r.IntN(2) == 0 {
			v.Set(v.Slice(1, v.Len()))
		} else if v.Len() > 0 {
			v.Set(reflect.Append(v, v.Index(0)))
			added := v.Index(v.Len() - 1)
			added.SetZero()
			added.Field(0).SetString(e.name)
		}
	}
}
