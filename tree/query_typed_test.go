package tree

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

type (
	typedPlace struct {
		City string `json:"city"`
	}
	typedBase struct {
		ID     string `json:"id"`
		Hidden string `json:"-"`
	}
	typedCustom struct{ text string }
	typedUser   struct {
		*typedBase
		Name    string
		Home    *typedPlace            `json:"home"`
		Visits  []typedPlace           `json:"visits"`
		Offices map[string]*typedPlace `json:"offices"`
		Pair    [2]typedPlace          `json:"pair"`
		Set     map[string]struct{}    `json:"set"`
		Tags    []string               `json:"tags"`
		Extra   any                    `json:"extra"`
		Raw     json.RawMessage        `json:"raw"`
		Custom  []typedCustom          `json:"custom"`
		At      time.Time              `json:"at"`
		Boss    Path                   `json:"boss"`
		Invite  string                 `json:"-"`
	}
	typedComment struct {
		Text    string          `json:"text"`
		Replies []*typedComment `json:"replies"`
	}
	typedCycle []typedCycle
)

func (c *typedCustom) UnmarshalJSON(data []byte) error {
	c.text = string(data)
	return nil
}

func mustQueryFor[T any](t *testing.T, where Condition) Query {
	t.Helper()
	q, err := Internals.QueryFor[T](Internals.ChildrenOf(Path{"all"}), where)
	must(t, err)
	return q
}

// checkResult compares each way to get the result of q with the JSON text want.
func checkResult(t *testing.T, q Query, tr *Tree, want string) {
	t.Helper()
	wanted, err := ParseJSON([]byte(want))
	must(t, err)
	evaluated, _ := q.Eval(tr)
	kept, _ := q.Result(tr).Value()
	var streamed, output strings.Builder
	_, err = q.Result(tr).WriteTo(&streamed)
	must(t, err)
	unbuilt := q.Evaluate(context.Background(), tr, MaxAfreshWork)
	unbuilt.built = false
	_, err = unbuilt.WriteTo(&output)
	must(t, err)
	for i, got := range []string{evaluated.String(), kept.String(), streamed.String(), output.String()} {
		if got != wanted.String() {
			t.Errorf("way %d: got %s, want %s", i, got, wanted)
		}
	}
}

func TestTypedQueryOmitsWhatDecodeIgnores(t *testing.T) {
	const link = `{"_":"$ref","path":"secret"}`
	user, comment := mustQueryFor[typedUser](t, Condition{}), mustQueryFor[typedComment](t, Condition{})
	for name, test := range map[string]struct {
		query        Query
		stored, want string // an empty want means as stored
		onlyLocal    bool   // the JSON form has another result
	}{
		"unknown field":   {query: user, stored: `{"Name":"a","invite":"x"}`, want: `{"Name":"a"}`},
		"excluded field":  {query: user, stored: `{"Invite":"x","Hidden":"x","-":"x"}`, want: `{}`},
		"embedded":        {query: user, stored: `{"id":"a","typedBase":{"id":"x"}}`, want: `{"id":"a"}`},
		"pointer":         {query: user, stored: `{"home":{"city":"a","door":"x"}}`, want: `{"home":{"city":"a"}}`},
		"null and empty":  {query: user, stored: `{"home":null,"visits":[],"offices":{},"set":null,"tags":[]}`},
		"slice":           {query: user, stored: `{"visits":[{"city":"a","door":"x"},{"door":"x"},null]}`, want: `{"visits":[{"city":"a"},{},null]}`},
		"slice with gaps": {query: user, stored: `{"visits":{"0":{"city":"a"},"2":{"city":"b","door":"x"}}}`, want: `{"visits":[{"city":"a"},{"city":"b"}]}`},
		"map":             {query: user, stored: `{"offices":{"k":{"city":"a","door":"x"}}}`, want: `{"offices":{"k":{"city":"a"}}}`},
		"empty struct":    {query: user, stored: `{"set":{"k":{"door":"x"}}}`, want: `{"set":{"k":{}}}`},
		"array":           {query: user, stored: `{"pair":[{"door":"x"},{"city":"a"},{"city":"x"}]}`, want: `{"pair":[{},{"city":"a"}]}`},
		"array with gaps": {query: user, stored: `{"pair":{"1":{"city":"a"},"2":{"city":"x"}}}`, want: `{"pair":{"1":{"city":"a"}}}`, onlyLocal: true},
		"custom":          {query: user, stored: `{"custom":[{"a":{"b":1}},"b"]}`, want: `{"custom":[{},"b"]}`},
		"any":             {query: user, stored: `{"extra":{"a":{"b":1}},"raw":{"a":[1]},"at":"2026-01-01T00:00:00Z"}`},
		"usual case":      {query: user, stored: `{"name":"a","ID":"b","Home":{"City":"c"}}`},
		"unusual case":    {query: user, stored: `{"nAME":"a"}`, onlyLocal: true},
		"links in leaves": {query: user, stored: `{"boss":` + link + `,"Name":` + link + `,"tags":[` + link + `],"extra":{"a":` + link + `}}`},
		"links for items": {query: user, stored: `{"home":` + link + `,"visits":[` + link + `],"offices":` + link + `}`, onlyLocal: true},
		"recursive": {query: comment, stored: `{"replies":[{"ip":"x","replies":[{"ip":"x","text":"a"}]}]}`,
			want: `{"replies":[{"replies":[{"text":"a"}]}]}`},
		"deeply recursive": {query: comment, stored: strings.Repeat(`{"ip":"x","replies":[`, 25) + strings.Repeat(`]}`, 25),
			want: strings.Repeat(`{"replies":[`, 25) + strings.Repeat(`]}`, 25), onlyLocal: true},
		"recursive list": {query: mustQueryFor[typedCycle](t, Condition{}), stored: `[[],[[]]]`},
		"entry of any":   {query: mustQueryFor[any](t, Condition{}), stored: `{"a":{"b":1}}`},
		"entry of a map": {query: mustQueryFor[map[string]typedPlace](t, Condition{}), stored: `{"k":{"door":"x"}}`, want: `{"k":{}}`},
	} {
		t.Run(name, func(t *testing.T) {
			if test.want == "" {
				test.want = test.stored
			}
			tr, want := treeOf(t, `{"secret":{"city":"x"},"all":{"e":`+test.stored+`}}`), `{"e":`+test.want+`}`
			checkResult(t, test.query, tr, want)
			if Internals.MayFollowLinks(test.query, tr) || test.query.Result(tr).Follows() {
				t.Error("the query follows a link")
			}
			if !test.onlyLocal {
				checkResult(t, reparsed(t, test.query), tr, want)
			}
		})
	}
}

// reparsed returns the query that the JSON form of q stands for. That form must be canonical, as the log requires.
func reparsed(t *testing.T, q Query) Query {
	t.Helper()
	fromJSON, err := ParseQuery([]byte(q.String()))
	must(t, err)
	fromText, err := ParseQueryText(q.Text())
	must(t, err)
	if fromJSON.String() != q.String() || fromText.String() != q.String() {
		t.Fatalf("%v reads back as %v, and from its text as %v", q, fromJSON, fromText)
	}
	return fromJSON
}

// Types for the keys of resultGenerator.
type (
	generatedNode struct {
		A *generatedNode  `json:"a"`
		B []generatedNode `json:"B"`
		Z any             `json:"0"`
	}
	generatedLists struct {
		A [1]generatedNode         `json:"a"`
		C map[string]generatedNode `json:"c"`
	}
)

var generatedTypes = []reflect.Type{
	reflect.TypeFor[generatedNode](), reflect.TypeFor[generatedLists](), reflect.TypeFor[[]generatedNode](),
	reflect.TypeFor[[2]any](), reflect.TypeFor[map[string]generatedLists](), reflect.TypeFor[struct{}](),
}

func (w resultGenerator) typed() *shape {
	types := append(slices.Clip(generatedTypes), reflect.TypeFor[generatedMarshaled](), reflect.TypeFor[map[string]generatedMarshaled]())
	return &shape{form: formTyped, plan: planOf(types[w.IntN(len(types))]), onlyLeaves: w.IntN(6) == 0}
}

// The result decodes as the stored item does, and decoding reads every member that is left in it.
func TestTypedShapeKeepsExactlyWhatDecodeReads(t *testing.T) {
	omitted := 0
	for seed := range tier.Pick(5000, 200_000) {
		w := resultGenerator{rand.New(rand.NewPCG(uint64(seed), 9)), seed%4 == 3}
		typ := generatedTypes[w.IntN(len(generatedTypes))]
		decode := func(v Value) (any, error) {
			dst := reflect.New(typ).Interface()
			return dst, v.Decode(dst)
		}
		edit := New().Edit()
		must(t, edit.Set(Path{"e"}, w.value(3)))
		item, _ := edit.Tree().Get(Path{"e"})
		want, err := decode(item.Value())
		if err != nil {
			continue
		}
		result := planOf(typ).typedShape().typedValue(item)
		got, err := decode(result)
		// Decode rejects an empty object for an array, and ignores the elements beyond its length.
		if (err != nil || !reflect.DeepEqual(got, want)) && !(err != nil && strings.Contains(err.Error(), "object into [")) {
			t.Fatalf("seed %d: a %v reads %v differently from %v: %v", seed, typ, result, item.Value(), err)
		}
		strict := json.NewDecoder(strings.NewReader(result.String()))
		strict.DisallowUnknownFields()
		err = strict.Decode(reflect.New(typ).Interface())
		if seed%4 != 3 && err != nil && strings.Contains(err.Error(), "unknown field") {
			t.Fatalf("seed %d: %v for a %v: %v", seed, result, typ, err)
		}
		omitted += boolOrder(!result.Equal(item.Value()))
	}
	if omitted < 100 {
		t.Errorf("only %d results omit something", omitted)
	}
}

func TestKeyTellsTypesApart(t *testing.T) {
	type typedPlace struct{ Door string } // has the name of another type
	local := mustQueryFor[typedPlace](t, Condition{})
	leaves, err := local.Select(Each(Fields()).Keyed())
	must(t, err)
	seen := map[string]bool{}
	for _, q := range []Query{local, leaves, reparsed(t, local), Internals.Untyped(local), local.At(nil), mustQueryFor[typedUser](t, Condition{}), placeQuery(t)} {
		if seen[Internals.QueryKey(q)] {
			t.Errorf("two queries have the key %s", Internals.QueryKey(q))
		}
		seen[Internals.QueryKey(q)] = true
	}
	if !seen[Internals.QueryKey(mustQueryFor[*typedPlace](t, Condition{}))] {
		t.Error("equal queries have different keys")
	}
}

func placeQuery(t *testing.T) Query { return mustQueryFor[typedPlace](t, Condition{}) }

func TestJSONOfABranchingTypeIsSmall(t *testing.T) {
	type node struct{ Left, Right, Up, Down *node }
	if n := len(reparsed(t, mustQueryFor[node](t, Condition{})).String()); n > 16<<10 {
		t.Errorf("the JSON has %d bytes", n)
	}
}
