package tree

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
	"uuid"
)

var errMethod = errors.New("the method failed")

// scriptedTo has a MarshalJSONTo method that calls Write.
type scriptedTo struct {
	Secret string
	Write  func(*jsontext.Encoder) error `json:"-"`
}

func (s scriptedTo) MarshalJSONTo(e *jsontext.Encoder) error { return s.Write(e) }

type failingMethods struct{ Secret string }

func (failingMethods) AppendText([]byte) ([]byte, error)          { return nil, errors.ErrUnsupported }
func (*failingMethods) UnmarshalJSONFrom(*jsontext.Decoder) error { return errMethod }

func TestFailedMethodIsNotReplacedByReflection(t *testing.T) {
	for name, write := range map[string]func(*jsontext.Encoder) error{
		"an error": func(*jsontext.Encoder) error { return errMethod },
		"no value": func(*jsontext.Encoder) error { return nil },
		"two values": func(e *jsontext.Encoder) error {
			return errors.Join(e.WriteToken(jsontext.Null), e.WriteToken(jsontext.Null))
		},
		"invalid UTF-8": func(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, "\xff") },
		"a late refusal": func(e *jsontext.Encoder) error {
			return errors.Join(e.WriteToken(jsontext.BeginObject), errors.ErrUnsupported)
		},
	} {
		got, err := ValueOf([]scriptedTo{{"secret", write}})
		if !errors.Is(err, ErrInvalid) || errors.Is(err, errMethod) != (name == "an error") ||
			!strings.HasPrefix(err.Error(), "convert 0: marshal tree.scriptedTo:") || strings.Contains(err.Error(), "marshalToCall") {
			t.Errorf("%s gives %v, %v", name, got, err)
		}
	}
	for _, value := range []any{failingMethods{"secret"}, map[failingMethods]int{{"secret"}: 1}} {
		got, err := ValueOf(value)
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%T gives %v, %v", value, got, err)
		}
	}
	var out failingMethods
	err := parse(t, `{"Secret":"x"}`).Decode(&out)
	if !errors.Is(err, errMethod) || out.Secret != "" {
		t.Errorf("Decode gives %v, %v", out, err)
	}
}

func TestDeclinedValueKeepsItsStoredForm(t *testing.T) {
	type declining struct {
		writesToIfOdd
		readsFromArrays `json:"-"`
		Large           uint64
		Link            Value
	}
	const want = `{"Large":"09223372036854775808","Link":{"_":"$ref","path":"a"},"Odd":0}`
	var out declining
	must(t, parse(t, want).Decode(&out))
	got, err := ValueOf(out)
	if err != nil || got.String() != want {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestUnmarshalingAValueMakesNoLink(t *testing.T) {
	const link = `{"_":"$ref","path":"config.apikey"}`
	var request struct{ Extra Value }
	for _, text := range []string{link, `{"a":[` + link + `]}`, `{"\u005f":"$ref","path":"a"}`} {
		body := []byte(`{"Extra":` + text + `}`)
		for _, err := range []error{json.Unmarshal(body, &request), jsonv2.Unmarshal(body, &request)} {
			if !errors.Is(err, ErrInvalid) || request.Extra.Kind() != Null {
				t.Errorf("%s gives %v, %v", text, request.Extra, err)
			}
		}
	}
	const other = `{"$ref":"#/a","b":{"_":"$bytes","base64":"YQ=="}}`
	must(t, json.Unmarshal([]byte(other), &request.Extra))
	if request.Extra.String() != other {
		t.Errorf("got %v, want %s", request.Extra, other)
	}
}

func TestOnlyPathsAndValuesMakeLinks(t *testing.T) {
	const body = `{"owner":{"_":"$ref","path":"config.apikey"}}`
	var object map[string]any
	must(t, json.Unmarshal([]byte(body), &object))
	raw := json.RawMessage(body)
	streamed := scriptedTo{Write: func(e *jsontext.Encoder) error { return e.WriteValue(raw) }}
	for i, value := range []any{
		object, object["owner"], []any{object}, &object, struct{ F any }{object}, withRest{Rest: object},
		raw, &raw, []any{raw}, struct{ F json.RawMessage }{raw}, rawRest{raw}, streamed,
	} {
		for _, convert := range []func(any) (Value, error){ValueOf, FullValueOf} {
			got, err := convert(value)
			if !errors.Is(err, ErrInvalid) {
				t.Errorf("value %d, a %T, gives %v, %v", i, value, got, err)
			}
		}
	}
	link := LinkValue(Path{"config", "apikey"})
	for i, value := range []any{
		map[string]any{"owner": link.Link()}, map[string]Value{"owner": link}, withField(&link, "owner"),
		withRest{Rest: map[string]any{"owner": link}}, parse(t, body), parse(t, body).Any(),
	} {
		got, err := ValueOf(value)
		if err != nil || got.String() != body {
			t.Errorf("value %d, a %T, gives %v, %v", i, value, got, err)
		}
	}
	got, err := ValueOf(json.RawMessage(`{"_":"$bytes","base64":"YQ=="}`))
	if err != nil || got.Kind() != Bytes {
		t.Errorf("raw bytes give %v, %v", got, err)
	}
}

// aliased has the usual MarshalJSON method, which adds a member to the fields.
type aliased struct {
	Owner Value          `json:"owner"`
	Path  Path           `json:"path,omitempty"`
	Body  map[string]any `json:"body,omitempty"`
	Parts []aliased      `json:"parts,omitempty"`
	added jsontext.Value
}

func (a aliased) MarshalJSON() ([]byte, error) {
	type fields aliased
	return json.Marshal(struct {
		fields
		Added jsontext.Value `json:"added,omitempty"`
	}{fields(a), a.added})
}

func TestMarshalMethodKeepsTheLinksOfValueFields(t *testing.T) {
	const form = `{"_":"$ref","path":"users.anna"}`
	link := parse(t, form)
	for _, c := range []struct {
		value aliased
		want  string // empty for ErrInvalid
	}{
		{aliased{Path: Path{"a"}}, `{"owner":null,"path":["a"]}`},
		{aliased{Owner: link, added: jsontext.Value(`1`)}, `{"added":1,"owner":LINK}`},
		{aliased{Parts: []aliased{{}, {Owner: link}}}, `{"owner":null,"parts":[{"owner":null},{"owner":LINK}]}`},
		{aliased{Body: map[string]any{"l": link}}, `{"body":{"l":LINK},"owner":null}`},
		{aliased{Owner: link, added: jsontext.Value(form)}, ``},
		{aliased{Owner: link, Body: map[string]any{"_": "$ref", "path": "users.anna"}}, ``},
		{aliased{Parts: []aliased{{added: jsontext.Value(form)}}}, ``},
	} {
		got, err := ValueOf(c.value)
		want := strings.ReplaceAll(c.want, "LINK", form)
		if want == "" && !errors.Is(err, ErrInvalid) || want != "" && (err != nil || got.String() != want) {
			t.Errorf("%+v gives %v, %v; want %s", c.value, got, err, want)
		}
	}
}

// encoding/json/v2 calls these methods for any value, so their authors can rely on them to redact.
func TestNewPointerMethodsAreCalledForUnaddressableValues(t *testing.T) {
	type record struct {
		To     writesToPointer
		Append appendsPointer
		Any    any
		Array  [1]writesToPointer
	}
	value := record{writesToPointer{1}, appendsPointer{2}, writesToPointer{3}, [1]writesToPointer{{4}}}
	want, err := jsonv2.Marshal(value)
	must(t, err)
	got, err := ValueOf(value)
	if err != nil || !sameJSON(got, want) {
		t.Errorf("got %v, %v; want %s", got, err, want)
	}
}

func TestStandardTypesKeepTheirForms(t *testing.T) {
	for want, value := range map[string]any{
		`"WARN"`:                                 slog.LevelWarn,
		`"10.0.0.1"`:                             net.IPv4(10, 0, 0, 1),
		`{"10.0.0.0/8":1}`:                       map[netip.Prefix]int{netip.MustParsePrefix("10.0.0.0/8"): 1},
		`7`:                                      *big.NewInt(7),
		`"1/3"`:                                  *big.NewRat(1, 3),
		`"1.5"`:                                  *big.NewFloat(1.5),
		`"a+"`:                                   *regexp.MustCompile("a+"),
		`"00000000-0000-0000-0000-000000000000"`: uuid.UUID{},
		`{"1970-01-01T00:00:00Z":[1.5]}`:         map[time.Time][]json.Number{time.Unix(0, 0).UTC(): {"1.5"}},
		`{"a":[1]}`:                              json.RawMessage(`{"a":[1]}`),
	} {
		stored, err := ValueOf(value)
		read := reflect.New(reflect.TypeOf(value)).Interface()
		err = errors.Join(err, stored.Decode(read))
		again, _ := ValueOf(read)
		if err != nil || stored.String() != want || !again.Equal(stored) {
			t.Errorf("%T is stored as %v and read as %v, %v; want %s", value, stored, again, err, want)
		}
	}
}

func TestUnknownSuitsEncodingJSONV2(t *testing.T) {
	var member struct {
		Unknown
		Name string `json:"name"`
	}
	must(t, parse(t, `{"name":"a","role":"admin"}`).Decode(&member))
	must(t, jsonv2.Unmarshal([]byte(`{"name":"b","role":"root"}`), &member))
	text, err := jsonv2.Marshal(member)
	if err != nil || string(text) != `{"name":"b"}` {
		t.Errorf("Marshal gives %s, %v", text, err)
	}
	stored := must2(ValueOf(member))
	if stored.String() != `{"name":"b","role":"admin"}` {
		t.Errorf("stored %v", stored)
	}
}

func TestProtobufBookkeepingIsNoContent(t *testing.T) {
	type messageState struct{ info *int }
	type Empty struct {
		state         messageState
		unknownFields []byte
		sizeCache     int32
	}
	type Opaque struct {
		state         messageState
		hiddenName    string
		unknownFields []byte
		sizeCache     int32
	}
	type Machine struct{ state int }
	received := messageState{new(1)}
	for _, value := range []any{&Empty{received, []byte{8, 1}, 2}, struct{ *Empty }{&Empty{state: received}}, &Opaque{state: received}} {
		got, err := ValueOf(value)
		if err != nil || got.String() != `{}` {
			t.Errorf("%T gives %v, %v", value, got, err)
		}
	}
	type Date time.Time
	for _, value := range []any{&Opaque{received, "name", nil, 0}, Machine{1}, withField(Date(time.Unix(1, 0)), ",embed")} {
		got, err := ValueOf(value)
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%T gives %v, %v", value, got, err)
		}
	}
}

type benchmarkedRecord struct {
	Name    string
	Age     int
	Created time.Time
	Grade   gradeText
	Pair    pairJSON
	Home    typedPlace
	Tags    []string
	Scores  map[string]int
}

func BenchmarkGoValues(b *testing.B) {
	record := benchmarkedRecord{"Anna", 41, time.Unix(1e9, 0).UTC(), 3, pairJSON{1, 2}, typedPlace{"Oslo"}, []string{"a", "b"}, map[string]int{"x": 1}}
	stored := must2(ValueOf(record))
	b.Run("ValueOf", func(b *testing.B) {
		for b.Loop() {
			_, _ = ValueOf(record)
		}
	})
	b.Run("Decode", func(b *testing.B) {
		for b.Loop() {
			_ = stored.Decode(new(benchmarkedRecord))
		}
	})
}
