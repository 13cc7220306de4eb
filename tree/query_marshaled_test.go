package tree

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
)

// readingUser has only an unmarshal method, and declares the former name that the method reads.
type readingUser struct {
	Name   string      `json:"name"`
	Former string      `json:"login,omitempty"`
	Home   *typedPlace `json:"home"`
}

func (u *readingUser) UnmarshalJSON(text []byte) error {
	type plain readingUser
	return json.Unmarshal(text, (*plain)(u))
}

// writingUser adds a key always, one for some values, and an object. It has a map and an unexported field.
type writingUser struct {
	Name   string         `json:"name"`
	Karma  int            `json:"karma,omitempty"`
	Home   typedPlace     `json:"home"`
	Scores map[string]int `json:"scores,omitempty"`
	cached string
}

func (u writingUser) MarshalJSON() ([]byte, error) {
	type plain writingUser
	return json.Marshal(struct {
		plain
		Kind   string       `json:"kind"`
		Expert bool         `json:"expert,omitempty"`
		Places []typedPlace `json:"places"`
	}{plain(u), "user" + u.cached, u.Karma > 100, []typedPlace{u.Home}})
}

// streamingUser has the methods of encoding/json/v2, and only unexported fields.
type streamingUser struct{ place typedPlace }

func (u streamingUser) MarshalJSONTo(e *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(e, u.place)
}

func (u *streamingUser) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &u.place)
}

// labeled stores the entries of its map as its own keys, if their values are strings.
type labeled struct{ labels map[string]any }

var labeledBytes atomic.Int64

func (l labeled) MarshalJSON() ([]byte, error) { return json.Marshal(l.labels) }
func (l *labeled) UnmarshalJSON(text []byte) error {
	labeledBytes.Add(int64(len(text)))
	err := json.Unmarshal(text, &l.labels)
	maps.DeleteFunc(l.labels, func(key string, v any) bool { _, isString := v.(string); return !isString && key != "all" })
	return err
}

// itinerary is stored backwards.
type itinerary []typedPlace

func (r itinerary) MarshalJSON() ([]byte, error) {
	r = slices.Clone(r)
	slices.Reverse(r)
	return json.Marshal([]typedPlace(r))
}

func TestAQueryOmitsWhatATypeWithAJSONMethodLacks(t *testing.T) {
	type outer struct {
		Reading []readingUser          `json:"reading"`
		Writing map[string]writingUser `json:"writing"`
	}
	writing := mustQueryFor[writingUser](t, Condition{})
	for name, test := range map[string]struct {
		query        Query
		stored, want string
	}{
		"an unmarshal method": {mustQueryFor[readingUser](t, Condition{}),
			`{"name":"a","login":"b","hash":"x","home":{"city":"c","door":"x"}}`, `{"name":"a","login":"b","home":{"city":"c"}}`},
		"a marshal method": {writing,
			`{"name":"a","kind":"user","hash":"x","home":{"city":"c","door":"x"},"scores":{"k":1},"places":[{"city":"c","door":"x"}]}`,
			`{"name":"a","kind":"user","home":{"city":"c"},"scores":{"k":1},"places":[{"city":"c"}]}`},
		"a key of some values":  {writing, `{"karma":101,"expert":true,"hash":"x"}`, `{"karma":101,"expert":true}`},
		"a key of other values": {writing, `{"karma":1,"expert":true}`, `{"karma":1}`},
		"an unreadable record":  {writing, `{"karma":"much","kind":"user","hash":"x"}`, `{"karma":"much","kind":"user"}`},
		"the newer methods":     {mustQueryFor[*streamingUser](t, Condition{}), `{"city":"c","door":"x"}`, `{"city":"c"}`},
		"keys that are data":    {mustQueryFor[labeled](t, Condition{}), `{"env":"prod","pin":1234}`, `{"env":"prod"}`},
		"a slice with a method": {mustQueryFor[itinerary](t, Condition{}), `[{"city":"a","door":"x"},{"city":"b"}]`, `[{"city":"a"},{"city":"b"}]`},
		"inside a record": {mustQueryFor[outer](t, Condition{}),
			`{"reading":[{"name":"a","hash":"x"}],"writing":{"k":{"kind":"user","hash":"x"}}}`, `{"reading":[{"name":"a"}],"writing":{"k":{"kind":"user"}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			checkResult(t, test.query, treeOf(t, `{"all":{"e":`+test.stored+`}}`), `{"e":`+test.want+`}`)
			reparsed(t, test.query)
		})
	}
}

func TestSelectAddsNothingToATypeWithAJSONMethod(t *testing.T) {
	tr := treeOf(t, `{"all":{"e":{"name":"a","kind":"user","hash":"x","home":{"city":"c","door":"x"},"places":[{"door":"x"}]}}}`)
	query := mustQueryFor[writingUser](t, Condition{})
	for want, fields := range map[string][]string{
		`{"home":{"city":"c"},"kind":"user"}`: {"home", "kind"},
		`{"kind":"user","name":"a"}`:          {},
	} {
		narrowed, err := query.Select(Each(Fields(fields...)).Keyed())
		must(t, err)
		checkResult(t, narrowed, tr, `{"e":`+want+`}`)
	}
	for _, field := range []string{"hash", "places"} {
		_, err := query.Select(Each(Fields(field)).Keyed())
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", field, err)
		}
	}
}

func TestACollectionBelowARecordWithAJSONMethodIsNotDecoded(t *testing.T) {
	edit := New().Edit()
	for i := range 2000 {
		must(t, edit.Set(Path{"all", "e", "messages", strconv.Itoa(i)}, StringValue("text")))
		must(t, edit.Set(Path{"all", "f", "all", "k" + strconv.Itoa(i)}, IntValue(1)))
	}
	tr, query := edit.Tree(), mustQueryFor[labeled](t, Field("$key").Equals("e"))
	labeledBytes.Store(0)
	checkResult(t, query, tr, `{"e":{}}`)
	if labeledBytes.Load() > 1000 {
		t.Errorf("the method has read %d bytes", labeledBytes.Load())
	}
	written, _ := tr.Get(Path{"all", "f"})
	checkResult(t, mustQueryFor[labeled](t, Condition{}), tr, `{"e":{},"f":`+written.Value().String()+`}`)
}

// generatedMarshaled is a type for the keys of resultGenerator. It writes "b" only while it has "a".
type generatedMarshaled struct {
	A *generatedNode `json:"a"`
}

func (g generatedMarshaled) MarshalJSON() ([]byte, error) {
	if g.A == nil || g.A.Z != nil {
		return []byte(`{}`), nil
	}
	return []byte(`{"b":{"a":1,"c":[{"a":1}]}}`), nil
}

// privateTeam writes fields that no sample can fill, so the samples do not show what they contain.
type privateTeam struct {
	form struct {
		Name    string       `json:"name"`
		Home    *typedPlace  `json:"home"`
		Offices []typedPlace `json:"offices"`
		Visited []typedPlace `json:"visited"`
	}
}

func (p privateTeam) MarshalJSON() ([]byte, error) {
	p.form.Visited = append([]typedPlace{}, p.form.Visited...)
	return json.Marshal(p.form)
}

func (p *privateTeam) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &p.form) }

func TestSelectAddsNothingInsideAKeyThatIsEmptyInSamples(t *testing.T) {
	const place = `{"city":"c","door":"x"}`
	tr := treeOf(t, `{"all":{"e":{"name":"a","home":`+place+`,"offices":[`+place+`],"visited":[`+place+`]}}}`)
	query := mustQueryFor[privateTeam](t, Condition{})
	checkResult(t, query, tr, `{"e":{"name":"a","home":{"city":"c"},"offices":[{"city":"c"}],"visited":[{"city":"c"}]}}`)
	named, err := query.Select(Each(Fields("name")).Keyed())
	must(t, err)
	checkResult(t, named, tr, `{"e":{"name":"a"}}`)
	for _, field := range []string{"home", "offices", "visited"} {
		narrowed, err := query.Select(Each(Fields(field)).Keyed())
		if !errors.Is(err, ErrInvalid) {
			got, _ := narrowed.Result(tr).Value()
			t.Errorf("%s: got %v and %v, want ErrInvalid", field, got, err)
		}
	}
}
