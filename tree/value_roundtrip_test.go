package tree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// pairJSON has JSON methods with pointer receivers.
type pairJSON struct{ a, b int8 }

func (p *pairJSON) MarshalJSON() ([]byte, error) { return json.Marshal([]int8{p.a, p.b}) }

func (p *pairJSON) UnmarshalJSON(data []byte) error {
	var pair [2]int8
	err := json.Unmarshal(data, &pair)
	p.a, p.b = pair[0], pair[1]
	return err
}

// gradeText is a byte with text methods.
type gradeText uint8

func (g gradeText) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "grade %d", g), nil }

func (g *gradeText) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "grade %d", (*uint8)(g))
	return err
}

// goGenerator makes random Go types and values.
type goGenerator struct {
	*rand.Rand
	bad     bool // the value has a part that cannot be stored
	differs bool // the value has a part that ValueOf deliberately does not store as encoding/json does
}

func drawOne[T any](g *goGenerator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *goGenerator) typ(depth int) reflect.Type {
	switch choice := g.IntN(8); {
	case depth == 0 || choice < 2:
		return reflect.TypeOf(drawOne[any](g, false, 0, int8(0), int64(0), uint8(0), uint32(0), uint64(0), float32(0), 0.0, "", "",
			[]byte(nil), time.Time{}, time.Second, pairJSON{}, gradeText(0), netip.Addr{}))
	case choice == 2:
		return reflect.SliceOf(g.typ(depth - 1))
	case choice == 3:
		return reflect.ArrayOf(1+g.IntN(2), g.typ(depth-1))
	case choice == 4:
		return reflect.MapOf(reflect.TypeOf(drawOne[any](g, "", "", int8(0), uint64(0), gradeText(0))), g.typ(depth-1))
	case choice == 5:
		target := g.typ(depth - 1)
		if kind := target.Kind(); kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map {
			return target // JSON cannot distinguish a pointer to nil from nil
		}
		return reflect.PointerTo(target)
	}
	return g.structType(depth)
}

func (g *goGenerator) structType(depth int) reflect.Type {
	fields := make([]reflect.StructField, 1+g.IntN(5))
	for i := range fields {
		name := drawOne(g, "", fmt.Sprint("f", i), fmt.Sprint(12-i), fmt.Sprint("é-", i))
		tag := name + drawOne(g, "", "", ",omitempty", ",omitzero", ",string", ",omitempty,string")
		fields[i] = reflect.StructField{Name: fmt.Sprint("F", i), Type: g.typ(depth - 1), Tag: reflect.StructTag(`json:"` + tag + `"`)}
		if t := fields[i].Type; t == reflect.TypeFor[gradeText]() || t == reflect.TypeFor[*gradeText]() {
			fields[i].Tag = "" // encoding/json cannot read what it writes for such a field with ",string"
		}
	}
	return reflect.StructOf(fields)
}

// rarely returns one of the values that cannot be stored once in 40 calls, and otherwise good.
func rarely[T any](g *goGenerator, good T, bad ...T) T {
	if g.IntN(40) > 0 {
		return good
	}
	g.bad = true
	return drawOne(g, bad...)
}

func (g *goGenerator) fill(v reflect.Value) {
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		*p = rarely(g, time.Unix(g.Int64N(1<<33), drawOne[int64](g, 0, 1e8, 123456789)), time.Unix(1<<40, 0)).UTC()
		return
	case *pairJSON:
		*p = pairJSON{int8(g.Int()), int8(g.Int())}
		return
	case *netip.Addr:
		*p = netip.AddrFrom4([4]byte{192, 0, 2, byte(g.Int())})
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		v.SetBool(g.IntN(2) == 0)
	case v.CanInt():
		v.SetInt(drawOne(g, 0, -1, math.MinInt64, math.MaxInt64, g.Int64()))
	case v.CanUint():
		v.SetUint(drawOne(g, 0, 1, math.MaxInt64, 1<<63, math.MaxUint64, g.Uint64()))
		g.differs = g.differs || v.Uint() > math.MaxInt64
	case v.CanFloat():
		v.SetFloat(rarely(g, drawOne(g, 0, 10, 0.1, 1e-9, 1e30, 7.038531e-26, g.NormFloat64()), math.NaN(), math.Inf(-1)))
	case kind == reflect.String:
		v.SetString(rarely(g, drawOne(g, "", "a", "$ref", "null", "7", "<é😀\x00\">"), "\xff"))
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			g.fill(field)
		}
	case kind != reflect.Array && g.IntN(5) == 0: // stays nil
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		g.fill(v.Elem())
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		g.differs = g.differs || strings.Contains(v.Type().String(), "pairJSON") // map elements are not addressable
		for range 1 + g.IntN(3) {
			key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			if key.Kind() == reflect.String {
				key.SetString(rarely(g, drawOne(g, "", "path", "base64", "0", "1"), "_", "#", "\xff"))
			} else {
				g.fill(key)
			}
			if !v.MapIndex(key).IsValid() {
				g.fill(element)
				v.SetMapIndex(key, element)
			}
		}
	default:
		if kind == reflect.Slice {
			n := 1 + g.IntN(3)
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			g.fill(v.Index(i))
		}
	}
}

// storedItem returns v as an item of a tree.
func storedItem(t testing.TB, v Value) Item {
	edit := New().Edit()
	if err := edit.Set(Path{"v"}, v); err != nil {
		t.Fatal(err)
	}
	item, _ := edit.Tree().Get(Path{"v"})
	return item
}

// checkStoredAsJSON compares a converted value with the output of encoding/json, ignoring the
// difference between 1 and 1.0.
func checkStoredAsJSON(t *testing.T, got Value, text []byte) {
	t.Helper()
	if !sameJSON(got, text) {
		t.Fatalf("stored %v, encoding/json writes %s", got, text)
	}
}

func TestGoValuesAreReadBackEqualOrRejectedByName(t *testing.T) {
	accepted, rejected := 0, 0
	for seed := range uint64(1500) {
		g := &goGenerator{Rand: rand.New(rand.NewPCG(seed, 0))}
		typ := g.structType(3)
		in := reflect.New(typ)
		g.fill(in.Elem())
		stored, err := ValueOf(drawOne(g, in, in.Elem()).Interface())
		if g.bad {
			if at, ok := err.(*PathError); !ok || len(at.Path) == 0 || !errors.Is(err, ErrInvalid) {
				t.Fatalf("seed %d: %+v gives %v, %v, want an error that names a field", seed, in.Elem(), stored, err)
			}
			rejected++
			continue
		}
		if err != nil {
			t.Fatalf("seed %d: %+v: %v", seed, in.Elem(), err)
		}
		accepted++
		decoders := map[string]func(any) error{"value": stored.Decode, "item": storedItem(t, stored).Decode}
		if !g.differs {
			text, err := json.Marshal(in.Interface())
			must(t, err)
			checkStoredAsJSON(t, stored, text)
			decoders["data stored through encoding/json"] = parse(t, string(text)).Decode
		}
		for name, decode := range decoders {
			out := reflect.New(typ)
			if err := decode(out.Interface()); err != nil || !reflect.DeepEqual(in.Interface(), out.Interface()) {
				t.Fatalf("seed %d, %s: %v was stored as %v and read as %+v, %v", seed, name, typ, stored, out.Elem(), err)
			}
		}
	}
	if accepted < 1000 || rejected < 50 {
		t.Errorf("%d values were accepted and %d rejected", accepted, rejected)
	}
}

// Any stored value decodes into any type as its JSON does, or fails if that fails.
func TestDecodeAgreesWithEncodingJSON(t *testing.T) {
	inputs := []string{`null`, `true`, `7`, `-7`, `300`, `1.5`, `1e+300`, `""`, `"7"`, `"1.5"`, `"true"`, `"null"`, `"YQ=="`, `"grade 3"`, `"\"a\""`,
		`"2026-01-02T03:04:05+01:00"`, `[]`, `[null]`, `[1,2,3]`, `["a"]`, `{}`, `{"F0":1}`, `{"1":1,"f0":null}`, `{"_":"$bytes","base64":"YQ=="}`, `{"_":"$ref","path":"a.b"}`}
	for seed := range uint64(tier.Pick(60, 300)) {
		g := &goGenerator{Rand: rand.New(rand.NewPCG(seed, 1))}
		field := drawOne(g, g.typ(0), g.typ(1), g.typ(2), reflect.TypeOf(drawOne[any](g, json.Number(""), json.RawMessage(nil), Path(nil), new(any), new(error))))
		tag := drawOne[reflect.StructTag](g, "", "", `json:",string"`)
		if strings.HasSuffix(field.String(), "gradeText") || field == reflect.TypeFor[json.Number]() {
			tag = "" // with ",string", encoding/json rejects its own text and accepts malformed numbers
		}
		typ := reflect.StructOf([]reflect.StructField{{Name: "Field", Type: field, Tag: tag}})
		for _, input := range inputs {
			v := parse(t, `{"fIELD":`+input+`}`)
			got, want := reflect.New(typ).Interface(), reflect.New(typ).Interface()
			err, wantErr := v.Decode(got), decodedByJSON(v, want)
			if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
				t.Errorf("%v into %v gives %+v, %v, want %+v, %v", v, typ, got, err, want, wantErr)
			}
		}
	}
}

type (
	Audit struct {
		ID, Owner string
		Both      int
		Tagged    int `json:"Name"`
	}
	origin struct {
		Host       string
		Both, Name int
	}
	leftBase  struct{ origin }
	rightBase struct{ origin }
	evenZero  int
)

func (n *evenZero) IsZero() bool { return *n%2 == 0 }

func TestStructFieldsFollowEncodingJSON(t *testing.T) {
	type embedding struct {
		*Audit
		origin
		ID string
	}
	type ambiguous struct {
		leftBase
		rightBase
		Audit `json:"audit"`
	}
	type options struct {
		Skipped int `json:"-"`
		//lint:ignore SA5008 the tag names the field "-"
		Dash       int       `json:"-,"`
		Even, Odd  evenZero  `json:",omitzero"`
		Pointer    *evenZero `json:",omitzero"`
		When       time.Time `json:",omitzero"`
		Empty      []int     `json:",omitempty"`
		NotZero    []int     `json:",omitzero"`
		Raw        json.RawMessage
		Number     json.Number
		Path       Path
		Any        any
		Url, URL   string
		unexported int
	}
	for _, in := range []any{
		&embedding{ID: "outer"},
		&embedding{&Audit{"hidden", "anna", 1, 2}, origin{"h", 3, 4}, "outer"},
		&ambiguous{leftBase{origin{Host: "l"}}, rightBase{origin{Host: "r"}}, Audit{ID: "a"}},
		&options{1, 2, 4, 5, nil, time.Time{}, []int{}, []int{}, json.RawMessage(`[1]`), "12", Path{"a"}, map[string]any{"b": []byte("x")}, "u", "U", 3},
	} {
		text, err := json.Marshal(in)
		must(t, err)
		checkStoredAsJSON(t, must2(ValueOf(in)), text)
		for _, v := range []Value{parse(t, string(text)), parse(t, `{"url":"x","OWNER":"y","host":"z","both":1,"name":2}`)} {
			got, want := reflect.New(reflect.TypeOf(in).Elem()).Interface(), reflect.New(reflect.TypeOf(in).Elem()).Interface()
			must(t, v.Decode(got))
			oracle := json.NewDecoder(strings.NewReader(v.String()))
			oracle.UseNumber()
			must(t, oracle.Decode(want))
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%v decodes as %+v, want %+v", v, got, want)
			}
		}
	}
}

func TestValueOfNamesTheRejectedField(t *testing.T) {
	type ring struct{ Next *ring }
	loop := &ring{}
	loop.Next = loop
	var self any
	self = &self
	list := []any{nil}
	list[0] = list
	for _, test := range []struct {
		in   any
		at   string
		want error
	}{
		{map[string]string{"_": "$ref", "path": "x"}, "convert F._:", ErrInvalid},
		{map[string]any{"_": "$bytes", "base64": ""}, "convert F._:", ErrInvalid},
		{[]string{"a", "\xff"}, "convert F.1:", ErrInvalid},
		{person{Weight: math.NaN()}, "convert F.weight:", ErrInvalid},
		{complex(1, 1), "convert F:", ErrInvalid},
		{map[bool]int{}, "convert F:", ErrInvalid},
		{json.RawMessage(`{`), "convert F:", ErrInvalid},
		{new(big.Int).Lsh(big.NewInt(1), 70), "convert F:", ErrInvalid},
		{loop, "convert F.Next.Next", ErrInvalid},
		{self, "convert F:", ErrInvalid},
		{list, "convert F.0.0", ErrTooLarge},
		{make([]byte, MaxValueBytes+1), "convert F:", ErrTooLarge},
	} {
		if _, err := ValueOf(struct{ F any }{test.in}); !errors.Is(err, test.want) || !strings.HasPrefix(err.Error(), test.at) {
			t.Errorf("%T gives %v, want %s %v", test.in, err, test.at, test.want)
		}
	}
}

func TestDecodeNamesTheFieldAndContinues(t *testing.T) {
	var out person
	err := parse(t, `{"friend":{"tags":["a",1]},"name":"A","weight":"x"}`).Decode(&out)
	if _, ok := errors.AsType[*json.UnmarshalTypeError](err); !ok || err.Error() != "decode friend.tags.1: cannot decode int 1 into string" || out.Name != "A" {
		t.Errorf("got %+v, %v", out, err)
	}
	for _, dst := range []any{nil, out, (*person)(nil), (*Value)(nil), (*any)(nil)} {
		if err := IntValue(1).Decode(dst); err == nil {
			t.Errorf("Decode accepts %#v", dst)
		}
	}
}

func TestDecodeBeyondEncodingJSON(t *testing.T) {
	for _, test := range []struct {
		stored string
		want   any
		fails  bool
	}{
		{stored: `{"0":"x","2":"z","10":"w"}`, want: []string{"x", "z", "w"}},
		{stored: `{"0":"x","2":"z"}`, want: Path{"x", "z"}},
		{stored: `{"0":"x","2":"z","3":"w"}`, want: [3]string{"x", "", "z"}},
		{stored: `{"0":"x","a":"z"}`, want: []string{}, fails: true},
		{stored: `10.0`, want: 10},
		{stored: `10.5`, want: 0, fails: true},
		{stored: `300.0`, want: uint8(0), fails: true},
		{stored: `1e300`, want: 0, fails: true},
		{stored: `10`, want: 10.0},
		{stored: `"9223372036854775808"`, want: uint64(1 << 63)},
		{stored: `"9223372036854775808"`, want: uint32(0), fails: true},
		{stored: `"5"`, want: uint64(0), fails: true},
	} {
		v := parse(t, test.stored)
		for _, decode := range []func(any) error{v.Decode, storedItem(t, v).Decode} {
			out := reflect.New(reflect.TypeOf(test.want))
			if err := decode(out.Interface()); (err != nil) != test.fails || err == nil && !reflect.DeepEqual(out.Elem().Interface(), test.want) {
				t.Errorf("%s decodes as %#v, %v, want %#v", test.stored, out.Elem(), err, test.want)
			}
		}
	}
}

func TestFieldsThatJSONWouldChangeAreReadBack(t *testing.T) {
	type fields struct {
		Big  big.Int
		Link Value
		Old  time.Time
		Blob []byte
		Many []int
	}
	in := fields{*big.NewInt(7), LinkValue(Path{"a"}), time.Date(1800, 1, 1, 0, 0, 0, 0, time.FixedZone("LMT", 3208)), make([]byte, 800_000), make([]int, 1000)}
	for i := range in.Many {
		in.Many[i] = i
	}
	item := storedItem(t, must2(ValueOf(in)))
	for range 2 { // the second round sees the changes of the first, if the tree shares memory
		var out fields
		must(t, item.Decode(&out))
		if out.Big.Cmp(&in.Big) != 0 || !out.Link.Equal(in.Link) || !out.Old.Equal(in.Old) || !bytes.Equal(out.Blob, in.Blob) || !slices.Equal(out.Many, in.Many) {
			t.Errorf("read back %v, %v, %v, %d bytes, %d numbers", &out.Big, out.Link, out.Old, len(out.Blob), len(out.Many))
		}
		out.Blob[0], out.Many[0] = 1, 1
	}
}

func TestJSONLimitsCountDecodedContent(t *testing.T) {
	deepest := func(v Value) Value {
		for range MaxDepth {
			v = ArrayValue(v)
		}
		return v
	}
	for i, v := range []Value{
		BytesValue(make([]byte, 800_000)), BytesValue(make([]byte, MaxValueBytes)), StringValue(strings.Repeat("\x00", MaxValueBytes)),
		deepest(BytesValue([]byte("a"))), deepest(LinkValue(Path{"a"})),
	} {
		if got, err := ParseJSON([]byte(v.String())); err != nil || !got.Equal(v) {
			t.Errorf("value %d is not read back: %v", i, err)
		}
	}
	for i, v := range []Value{
		BytesValue(make([]byte, MaxValueBytes+1)),
		ObjectValue(map[string]Value{"base64": StringValue(strings.Repeat("a", MaxValueBytes+1))}),
		deepest(ObjectValue(map[string]Value{"path": StringValue("")})),
	} {
		if _, err := ParseJSON([]byte(v.String())); !errors.Is(err, ErrTooLarge) {
			t.Errorf("oversized value %d gives %v", i, err)
		}
	}
}
