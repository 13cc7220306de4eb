package tree

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// Each of these types has one method. Its result, or the field that it sets, shows that it was called.
type (
	writesTo        struct{ To int8 }
	writesToPointer struct{ ToPointer int8 }
	writesToIfOdd   struct{ Odd int8 }
	writesJSON      struct{ JSON int8 }
	writesPointer   struct{ Pointer int8 }
	writesText      struct{ Text int8 }
	appendsText     struct{ Append int8 }
	appendsPointer  struct{ AppendPointer int8 }
	readsFrom       struct{ From string }
	readsFromArrays struct{ FromArray []any }
	readsJSON       struct{ FromJSON string }
	readsText       struct{ FromText string }

	plainKey       string
	appendedByte   uint8
	appendedString string
	streamedMap    map[string]int8
	// otherMethods has methods that encoding/json ignores.
	otherMethods struct{ N int8 }
)

func (w writesTo) MarshalJSONTo(e *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(e, map[string]any{"to": w.To, "nil": []int(nil), "duration": time.Second, "bytes": [1]byte{}})
}

func (w *writesToPointer) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.Int(int64(w.ToPointer)))
}

func (w writesToIfOdd) MarshalJSONTo(e *jsontext.Encoder) error {
	if w.Odd%2 == 0 {
		return errors.ErrUnsupported
	}
	return e.WriteToken(jsontext.String("odd"))
}

func (w writesJSON) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, "[%d]", w.JSON), nil }
func (w *writesPointer) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "[[%d]]", w.Pointer), nil
}
func (w writesText) MarshalText() ([]byte, error) { return fmt.Append(nil, "text ", w.Text), nil }

func (w appendsText) AppendText(b []byte) ([]byte, error) {
	return fmt.Append(b, "append ", w.Append), nil
}

func (w *appendsPointer) AppendText(b []byte) ([]byte, error) {
	return fmt.Append(b, "pointer ", w.AppendPointer), nil
}

func (r *readsFrom) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	text, err := d.ReadValue()
	r.From = string(text)
	return err
}

func (r *readsFromArrays) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if d.PeekKind() != '[' {
		return errors.ErrUnsupported
	}
	return jsonv2.UnmarshalDecode(d, &r.FromArray)
}

func (r *readsJSON) UnmarshalJSON(text []byte) error { r.FromJSON = string(text); return nil }
func (r *readsText) UnmarshalText(text []byte) error { r.FromText = string(text); return nil }

func (n appendedByte) AppendText(b []byte) ([]byte, error) {
	return fmt.Append(b, "byte ", uint8(n)), nil
}

func (s appendedString) AppendText(b []byte) ([]byte, error) { return append(b, "hidden"...), nil }

func (m streamedMap) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, len(m)) }

func (otherMethods) String() string                        { return "string" }
func (otherMethods) MarshalBinary() ([]byte, error)        { return []byte("binary"), nil }
func (otherMethods) AppendBinary(b []byte) ([]byte, error) { return append(b, "binary"...), nil }
func (*otherMethods) UnmarshalBinary([]byte) error         { return errors.New("binary") }

// These types combine methods, to show their precedence.
type (
	toAndJSON struct {
		writesTo
		writesJSON
		readsFrom
		readsJSON
	}
	pointerToAndJSON struct {
		writesToPointer
		writesJSON
	}
	pointerAndText struct {
		writesPointer
		writesText
	}
	decliningToJSON struct {
		writesToIfOdd
		writesJSON
		readsFromArrays
		readsJSON
	}
	decliningToText struct {
		writesToIfOdd
		appendsText
		readsFromArrays
		readsText
	}
	everyKey struct {
		writesTo
		writesJSON
		appendsText
		readsFrom
		readsJSON
		readsText
	}
)

// differentialGenerator makes types and values that meet none of the jsonExceptions and decodeExceptions.
type differentialGenerator struct {
	goGenerator
	fields int // makes the names of Go fields unique
}

// leaf returns a type that is not generated. inMap excludes those whose pointers have more marshal methods.
// Those with MarshalJSONTo or AppendText on the pointer come only where they are addressable.
func (g *differentialGenerator) leaf(inMap bool) reflect.Type {
	switch choice := g.IntN(5); {
	case choice < 2:
		return reflect.TypeOf(drawOne[any](&g.goGenerator, false, 0, uint8(0), 0.0, "", []byte(nil), time.Time{}, netip.Addr{},
			json.Number(""), jsontext.Value(nil), new(any), evenZero(0)))
	case choice == 2 && !inMap:
		return reflect.TypeOf(drawOne[any](&g.goGenerator, &writesToPointer{}, writesPointer{}, []appendsPointer{}, &pointerToAndJSON{}, pointerAndText{}))
	}
	return reflect.TypeOf(drawOne[any](&g.goGenerator, writesTo{}, writesToIfOdd{}, writesJSON{}, writesText{}, appendsText{},
		readsFrom{}, readsFromArrays{}, readsJSON{}, readsText{}, appendedByte(0), appendedString(""), streamedMap(nil), otherMethods{},
		toAndJSON{}, decliningToJSON{}, decliningToText{}, everyKey{}))
}

func (g *differentialGenerator) anyType(depth int, inMap bool) reflect.Type {
	switch choice := g.IntN(9); {
	case depth == 0 || choice < 4:
		return g.leaf(inMap)
	case choice == 4:
		return reflect.SliceOf(g.anyType(depth-1, false))
	case choice == 5:
		return reflect.PointerTo(g.anyType(depth-1, false))
	case choice == 6:
		key := drawOne[any](&g.goGenerator, "", int8(0), appendedByte(0), appendedString(""), gradeText(0), appendsText{}, everyKey{})
		return reflect.MapOf(reflect.TypeOf(key), g.anyType(depth-1, true))
	}
	return g.record(depth, inMap, new(bool))
}

// record returns a struct. hasRest records that it, or a struct around it that embeds it, has an embedded map or raw value.
func (g *differentialGenerator) record(depth int, inMap bool, hasRest *bool) reflect.Type {
	draw := func(choices ...string) string { return drawOne(&g.goGenerator, choices...) }
	fields := make([]reflect.StructField, 1+g.IntN(4))
	for i := range fields {
		g.fields++
		f, tag := reflect.StructField{Name: fmt.Sprint("F", g.fields)}, draw(",embed", ",embed", ",embed,omitempty", ",omitzero,embed", "named,embed")
		switch choice := g.IntN(8); {
		case choice < 2 && depth > 0:
			f.Type = g.record(depth-1, inMap, hasRest)
			if choice == 0 {
				f.Anonymous, tag = true, draw("", "", "named")
			} else if g.IntN(2) == 0 {
				f.Type = reflect.PointerTo(f.Type)
			}
		case choice == 2 && !*hasRest:
			*hasRest = true
			f.Type = drawOne(&g.goGenerator, reflect.TypeFor[jsontext.Value](), reflect.TypeFor[*jsontext.Value](),
				reflect.TypeFor[map[string]any](), reflect.TypeFor[*map[plainKey]any](), reflect.MapOf(reflect.TypeFor[string](), g.leaf(true)))
		default:
			f.Type, tag = g.anyType(max(depth-1, 0), inMap), draw("", "", "-", "name", "Name", "NAME", "a_b", "a-b", "ab", "é 1")
			for range g.IntN(3) {
				// The last options mean nothing today.
				tag += "," + draw("omitempty", "omitzero", "string", "case:strict", "case:strict", "inline", "unknown", "nocase", "required")
			}
			p := planOf(f.Type).pointee()
			if p.hasMethods() {
				tag = strings.ReplaceAll(tag, ",string", "")
			} else if p.isScalar() && !strings.Contains(tag, ",") {
				tag += draw("", ",embed")
			}
			if tag != "-" && !strings.Contains(tag, "case:") {
				tag += draw("", "", ",case:ignore")
			}
		}
		f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", tag))
		fields[i] = f
	}
	return reflect.StructOf(fields)
}

// populate sets v to a random value, in which some parts stay zero.
func (g *differentialGenerator) populate(v reflect.Value) {
	if v.CanSet() && g.IntN(5) == 0 {
		return
	}
	set := func(choices ...any) { v.Set(reflect.ValueOf(drawOne(&g.goGenerator, choices...)).Convert(v.Type())) }
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time](), t == reflect.TypeFor[netip.Addr]():
		g.fill(v)
	case t == reflect.TypeFor[json.Number]():
		set("7", "1.5")
	case t == reflect.TypeFor[jsontext.Value]():
		set(`{}`, `{"raw": [1, null], "more": "é"}`)
	case v.CanInt(), v.CanUint():
		set(1, 2, 101)
	case v.CanFloat():
		set(1.5, -0.25)
	case t.Kind() == reflect.Bool:
		set(true)
	case t.Kind() == reflect.String:
		set("x", "7", "<é>")
	case t.Kind() == reflect.Interface:
		set(1, "x", []any{nil}, writesTo{1}, writesPointer{2}, &writesToPointer{3}, (*writesTo)(nil))
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		g.populate(v.Elem())
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 2, 2).Slice(0, g.IntN(3)))
		for _, element := range v.Seq2() {
			g.populate(element)
		}
	case t.Kind() == reflect.Map:
		key, element := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		g.populate(key)
		g.populate(element)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, element)
	default:
		for _, field := range v.Fields() {
			g.populate(field)
		}
	}
}

// mutated returns v with some keys in another case, and with some other keys and values.
func (g *differentialGenerator) mutated(t *testing.T, v Value) Value {
	other := func() Value {
		return parse(t, drawOne(&g.goGenerator, `null`, `null`, `true`, `7`, `300`, `1.5`, `"7"`, `"x"`, `[1]`, `{"x":1}`))
	}
	if g.IntN(20) == 0 {
		return other()
	}
	if v.Kind() != Object {
		return v
	}
	// Two keys must not lead to one field, which would meet the exception for a raw value that has content.
	spellings := map[string]int{}
	for key := range v.Members() {
		spellings[strings.ToLower(key)]++
	}
	members := map[string]Value{}
	for key, member := range v.Members() {
		if spellings[strings.ToLower(key)] == 1 {
			key = drawOne(&g.goGenerator, key, key, strings.ToLower(key), strings.ToUpper(key))
		}
		members[key] = g.mutated(t, member)
	}
	extra := drawOne(&g.goGenerator, "other", "nAme", "A_B", "aB")
	if g.IntN(3) == 0 && spellings[strings.ToLower(extra)] == 0 {
		members[extra] = other()
	}
	return ObjectValue(members)
}

// decodedByJSON decodes v into dst with encoding/json, which gets links and bytes as strings.
func decodedByJSON(v Value, dst any) error {
	w := jsonWriter{plain: true}
	w.value(v)
	decoder := json.NewDecoder(bytes.NewReader(w.buf))
	decoder.UseNumber()
	return decoder.Decode(dst)
}

// A failure after an upgrade of Go means that encoding/json has a new rule. Follow it, or list it as an exception
// below, in the comment of ValueOf or Value.Decode, and in docs/data-model.md.
func TestGeneratedTypesConvertAsInEncodingJSON(t *testing.T) {
	decoded, refused, skipped := 0, 0, 0
	for seed := range uint64(tier.Pick(400, 10_000)) {
		g := &differentialGenerator{Rand: rand.New(rand.NewPCG(seed, 2))}
		typ := g.record(3, false, new(bool))
		in := reflect.New(typ)
		g.populate(in.Elem())
		given := drawOne(&g.goGenerator, in, in.Elem()).Interface()
		text, wantErr := json.Marshal(given)
		stored, err := ValueOf(given)
		_, lost := errors.AsType[lostContentError](err) // conflicts of names have hidden all fields of a struct
		if lost || g.bad && err != nil && wantErr != nil {
			skipped++
			continue
		}
		if err != nil || wantErr != nil || !sameJSON(stored, text) {
			t.Fatalf("seed %d: %v\nis stored as %v, %v\nencoding/json: %s, %v", seed, typ, stored, err, text, wantErr)
		}
		for _, input := range []Value{stored, g.mutated(t, stored), g.mutated(t, stored)} {
			want := reflect.New(typ).Interface()
			wantErr := decodedByJSON(input, want)
			for _, decode := range []func(any) error{input.Decode, storedItem(t, input).Decode} {
				got := reflect.New(typ).Interface()
				err := decode(got)
				if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d: %v into %v\ngives %+v, %v\nencoding/json: %+v, %v", seed, input, typ, got, err, want, wantErr)
				}
			}
			if wantErr == nil {
				decoded++
			} else {
				refused++
			}
		}
	}
	if decoded < 500 || refused < 100 || skipped > decoded/30 {
		t.Errorf("%d values were decoded, %d refused and %d skipped", decoded, refused, skipped)
	}
}

// sameJSON reports whether v is what text encodes. It ignores the difference between 1 and 1.0.
func sameJSON(v Value, text []byte) bool {
	var have, want any
	return json.Unmarshal([]byte(v.String()), &have) == nil && json.Unmarshal(text, &want) == nil && reflect.DeepEqual(have, want)
}

// withField returns a struct whose only field F has the given value and JSON tag. Linters would reject some of these tags.
func withField(value any, tag string) any {
	field := reflect.StructField{Name: "F", Type: reflect.TypeOf(value), Tag: reflect.StructTag(fmt.Sprintf("json:%q", tag))}
	v := reflect.New(reflect.StructOf([]reflect.StructField{field})).Elem()
	v.Field(0).Set(reflect.ValueOf(value))
	return v.Interface()
}

type (
	textAndAppend struct {
		writesText
		appendsText
	}
	pointerAndReader struct {
		writesPointer
		readsFrom
	}
	twoRests struct {
		A map[string]int `json:",embed"`
		B map[string]int `json:",embed"`
	}
	withRest struct {
		Admin bool           `json:"admin,omitempty"`
		Rest  map[string]any `json:",embed"`
	}
	streamedInt int
)

func (n streamedInt) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, int(n)) }

// jsonExceptions has each way in which ValueOf differs from json.Marshal. An empty text stands for an error.
var jsonExceptions = []struct {
	name         string
	value        any
	stored, json string
}{
	{"a whole float", 1.0, `1.0`, `1`},
	{"a large unsigned integer", uint64(1 << 63), `"09223372036854775808"`, `9223372036854775808`},
	{"a large big.Int", new(big.Int).SetUint64(math.MaxUint64), ``, `18446744073709551615`},
	{"a number that would lose digits", json.Number("1.000000000000000001"), ``, `1.000000000000000001`},
	{"a zone offset with seconds", time.Unix(0, 0).In(time.FixedZone("", 61)), `"1970-01-01T00:00:00Z"`, `"1970-01-01T00:01:01+00:01"`},
	{"bytes outside a struct", []byte("a"), `{"_":"$bytes","base64":"YQ=="}`, `"YQ=="`},
	{"a path outside a struct", Path{"a"}, `{"_":"$ref","path":"a"}`, `["a"]`},
	{"a reserved key", map[string]int{"#": 1}, ``, `{"#":1}`},
	{"invalid UTF-8", "\xff", ``, "\"\ufffd\""},
	{"a duplicate key", jsontext.Value(`{"a":1,"a":2}`), ``, `{"a":1,"a":2}`},
	{"the bytes of a raw message", jsontext.Value(`{"b":1,"a":2}`), `{"a":2,"b":1}`, `{"b":1,"a":2}`},
	{"content that would be lost whole", errors.New("x"), ``, `{}`},
	{"a pointer method in a map", map[string]writesPointer{"a": {1}}, `{"a":[[1]]}`, `{"a":{"Pointer":1}}`},
	{"MarshalJSONTo on the pointer", writesToPointer{1}, `1`, `{"ToPointer":1}`},
	{"AppendText on the pointer", appendsPointer{1}, `"pointer 1"`, `{"AppendPointer":1}`},
	{"a pointer method beside an unmarshal method", pointerAndReader{}, `[[0]]`, `{"Pointer":0,"From":""}`},
	{"MarshalText before AppendText", textAndAppend{}, `"text 0"`, `"append 0"`},
	{"string on a type with a method", withField(streamedInt(1), ",string"), `{"F":1}`, `{"F":"1"}`},
	{"format", withField(1, ",format:x"), `{"F":1}`, ``},
	{"a symbol in a name", withField(1, "€"), `{"F":1}`, `{"€":1}`},
	{"a quote in a name", withField(1, "a'"), `{"F":1}`, `{"a":1}`},
	{"embed on a type with a method", withField(writesText{1}, ",embed"), `{"F":"text 1"}`, `{"Text":1}`},
	{"embed on a number", withField(1, ",embed,string"), `{"F":"1"}`, `{"F":1}`},
	{"embed on two maps", twoRests{A: map[string]int{"a": 1}}, `{"A":{"a":1},"B":null}`, `{}`},
	{"an embedded key that names a field", withRest{Rest: map[string]any{"ADMIN": true}}, ``, `{"ADMIN":true}`},
	{"an embedded key that names its map", withRest{Rest: map[string]any{"Rest": nil}}, ``, `{"Rest":null}`},
}

// decodeExceptions has each way in which Decode differs from a json.Decoder with UseNumber. dst returns the destination,
// and the results are as fmt prints them. An empty one stands for an error.
var decodeExceptions = []struct {
	name, stored  string
	dst           func() any
	decoded, json string
}{
	{"a whole float", `1.0`, func() any { return new(int) }, `1`, ``},
	{"a large unsigned integer", `"09223372036854775808"`, func() any { return new(uint64) }, `9223372036854775808`, ``},
	{"a duration", `"1m"`, func() any { return new(time.Duration) }, `1m0s`, ``},
	{"an array with gaps", `{"1":7}`, func() any { return new([]int) }, `[7]`, ``},
	{"bytes into any", `{"_":"$bytes","base64":"YQ=="}`, func() any { return new(any) }, `[97]`, `YQ==`},
	{"an embedded field under its own key", `{"Rest":{"a":1}}`, func() any { return new(withRest) }, ``, `{false map[Rest:map[a:1]]}`},
	{"an empty embedded field under its own key", `{"Rest":null}`, func() any { return new(withRest) }, `{false map[]}`, `{false map[Rest:<nil>]}`},
	{"an embedded raw value that has content", `{"b":2}`, func() any { return &rawRest{Rest: jsontext.Value(`{"a":1}`)} }, `{{"b":2}}`, `{{"a":1,"b":2}}`},
}

type rawRest struct {
	Rest jsontext.Value `json:",embed"`
}

func TestExceptionsToEncodingJSON(t *testing.T) {
	shown := func(text string, err error) string {
		if err != nil {
			return ""
		}
		return text
	}
	for _, c := range jsonExceptions {
		stored, err := ValueOf(c.value)
		if shown(stored.String(), err) != c.stored || err != nil && !errors.Is(err, ErrInvalid) {
			t.Errorf("%s is stored as %v, %v; want %s", c.name, stored, err, c.stored)
		}
		text, err := json.Marshal(c.value)
		if shown(string(text), err) != c.json {
			t.Errorf("%s: encoding/json writes %s, %v; want %s", c.name, text, err, c.json)
		}
	}
	for _, c := range decodeExceptions {
		stored, got, oracle := parse(t, c.stored), c.dst(), c.dst()
		err, oracleErr := stored.Decode(got), decodedByJSON(stored, oracle)
		decoded, byJSON := shown(fmt.Sprint(reflect.ValueOf(got).Elem()), err), shown(fmt.Sprint(reflect.ValueOf(oracle).Elem()), oracleErr)
		if decoded != c.decoded || byJSON != c.json {
			t.Errorf("%s decodes as %q, %v, and with encoding/json as %q, %v; want %q and %q", c.name, decoded, err, byJSON, oracleErr, c.decoded, c.json)
		}
	}
}
