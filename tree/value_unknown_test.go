package tree_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

type carrier struct {
	tree.Unknown
	Name string `json:"name"`
}

func decodeText[T any](t *testing.T, text string) (value T) {
	t.Helper()
	stored, err := tree.ParseJSON([]byte(text))
	if err == nil {
		err = stored.Decode(&value)
	}
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func TestUnknownCarriesTheFieldsThatAStructLacks(t *testing.T) {
	type (
		Carrier  carrier
		promoted struct {
			carrier
			Admin bool `json:"admin"`
		}
		behindPointer struct{ *Carrier }
		pointer       struct{ *tree.Unknown }
		tagged        struct {
			tree.Unknown `json:"-"`
		}
	)
	const stored = `{"admin":false,"name":"anna","z":[1.5,{"a":null}]}`
	anna := decodeText[carrier](t, stored)
	renamed, cleared, reused := anna, anna, anna
	renamed.Name, cleared.Unknown = "anne", tree.Unknown{}
	err := tree.ObjectValue(map[string]tree.Value{"name": tree.StringValue("carl")}).Decode(&reused)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		value any
		want  string
	}{
		"as read":                 {anna, stored},
		"an edited copy":          {renamed, `{"admin":false,"name":"anne","z":[1.5,{"a":null}]}`},
		"cleared":                 {cleared, `{"name":"anna"}`},
		"new":                     {carrier{Name: "carl"}, `{"name":"carl"}`},
		"decoded again":           {reused, `{"name":"carl"}`},
		"another spelling":        {decodeText[carrier](t, `{"NAME":"anna"}`), `{"name":"anna"}`},
		"promoted":                {decodeText[promoted](t, stored), stored},
		"in a type with more":     {promoted{anna, true}, `{"admin":true,"name":"anna","z":[1.5,{"a":null}]}`},
		"behind a pointer":        {decodeText[behindPointer](t, stored), stored},
		"behind a nil pointer":    {decodeText[behindPointer](t, `{}`), `{}`},
		"embedded as a pointer":   {decodeText[pointer](t, stored), stored},
		"embedded as nil":         {pointer{}, `{}`},
		"with a tag":              {decodeText[tagged](t, stored), stored},
		"a field with its name":   {decodeText[carrier](t, `{"Unknown":1}`), `{"Unknown":1,"name":""}`},
		"in a slice inside a map": {decodeText[map[string][]*carrier](t, `{"a":[`+stored+`]}`), `{"a":[` + stored + `]}`},
	} {
		got, err := tree.ValueOf(c.value)
		if err != nil || got.String() != c.want {
			t.Errorf("%s: got %v, %v, want %s", name, got, err, c.want)
		}
	}
}

func TestUnknownKeepsEachKindOfValue(t *testing.T) {
	stored := tree.ObjectValue(map[string]tree.Value{"name": tree.StringValue("anna"),
		"link": tree.LinkValue(tree.Path{"a"}), "bytes": tree.BytesValue([]byte{0}), "float": tree.FloatValue(1), "7": {}})
	var value carrier
	err := stored.Decode(&value)
	if err != nil {
		t.Fatal(err)
	}
	got, err := tree.ValueOf(value)
	if err != nil || !got.Equal(stored) {
		t.Errorf("got %v, %v, want %v", got, err, stored)
	}
}

func TestUnknownFieldsObeyTheLimitsOfValues(t *testing.T) {
	var invalid carrier
	err := tree.ObjectValue(map[string]tree.Value{"x": tree.FloatValue(math.NaN())}).Decode(&invalid)
	if err == nil {
		_, err = tree.ValueOf(invalid)
	}
	if !errors.Is(err, tree.ErrInvalid) {
		t.Errorf("NaN gives %v", err)
	}
	deep := decodeText[carrier](t, strings.Repeat(`{"x":`, tree.MaxDepth)+"1"+strings.Repeat("}", tree.MaxDepth))
	_, fits := tree.ValueOf(deep)
	_, tooDeep := tree.ValueOf([]carrier{deep})
	if fits != nil || !errors.Is(tooDeep, tree.ErrTooLarge) {
		t.Errorf("the greatest depth gives %v, and one more level %v", fits, tooDeep)
	}
}

func TestUnknownIsHiddenFromJSONAndFmt(t *testing.T) {
	anna := decodeText[carrier](t, `{"name":"anna","secret":1}`)
	text, err := json.Marshal(anna)
	if err != nil || string(text) != `{"name":"anna"}` {
		t.Errorf("Marshal returns %s, %v", text, err)
	}
	if printed := fmt.Sprintf("%v %+[1]v %#[1]v", anna); strings.Contains(printed, "secret") {
		t.Errorf("fmt prints %s", printed)
	}
	var carl carrier
	err = json.Unmarshal([]byte(`{"name":"carl","admin":true,"Unknown":{"admin":true}}`), &carl)
	if err != nil || !reflect.DeepEqual(carl, carrier{Name: "carl"}) {
		t.Errorf("Unmarshal gives %v, %v", carl, err)
	}
}

func TestOnlyDeepEqualComparesUnknown(t *testing.T) {
	if reflect.TypeFor[carrier]().Comparable() {
		t.Error("== compiles")
	}
	first, again, other := decodeText[carrier](t, `{"x":"ab"}`), decodeText[carrier](t, `{"x":"ab"}`), decodeText[carrier](t, `{"x":"ac"}`)
	if !reflect.DeepEqual(first, again) || reflect.DeepEqual(first, other) {
		t.Error("DeepEqual does not compare the unknown fields by content")
	}
}

func ExampleUnknown() {
	type Member struct {
		tree.Unknown
		Name string `json:"name"`
	}
	stored, _ := tree.ParseJSON([]byte(`[{"name":"anna","admin":true},{"name":"bob","admin":true}]`))
	var members []Member
	_ = stored.Decode(&members)

	members[0].Name = "anne"          // the same member
	members[1] = Member{Name: "carl"} // another member
	fmt.Println(tree.ValueOf(members))
	// Output: [{"admin":true,"name":"anne"},{"name":"carl"}] <nil>
}
