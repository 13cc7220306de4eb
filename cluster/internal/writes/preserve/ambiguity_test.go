package preserve_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

var merges = map[string]mergeFunc{"Merge": preserve.Merge, "Rewrite": preserve.Rewrite}

func parse(t *testing.T, text string) tree.Value {
	t.Helper()
	v, err := tree.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// edit does what Ref.Update or Map.Migrate does.
func edit[T any](t *testing.T, merge mergeFunc, stored tree.Value, change func(T) T) (tree.Value, error) {
	t.Helper()
	var value T
	err := stored.Decode(&value)
	if err != nil {
		t.Fatal(err)
	}
	known := valueOf(t, reflect.ValueOf(value))
	written := valueOf(t, reflect.ValueOf(change(value)))
	return merge(stored, known, written, preserve.NewReader(codec.TypeFor[T](), written, tree.ValueOf).Type())
}

// expect checks both kinds of merge. want is the result, or "refused: " and a part of the error.
func expect[T any](t *testing.T, name, stored string, change func(T) T, want string) {
	t.Helper()
	for kind, merge := range merges {
		got, err := edit(t, merge, parse(t, stored), change)
		says, refused := strings.CutPrefix(want, "refused: ")
		if refused && !(errors.Is(err, tree.ErrInvalid) && strings.Contains(err.Error(), says)) || !refused && (err != nil || !got.Equal(parse(t, want))) {
			t.Errorf("%s: %s returns %v, %v, want %s", name, kind, got, err, want)
		}
	}
}

type person struct {
	Name  string    `json:"name"`
	Age   int       `json:"age,omitempty"`
	Since time.Time `json:"since,omitzero"`
	Ends  []int     `json:"ends,omitempty"`
	Home  struct {
		City string `json:"city"`
	} `json:"home,omitzero"`
}

func TestAnAmbiguousEditIsRefusedOnlyIfContentIsHidden(t *testing.T) {
	replace := func(list []person) []person { list[0] = person{Name: "carl"}; return list }
	add := func(list []person) []person { return append(list, person{Name: "a"}) }
	prepend := func(list []person) []person { return slices.Insert(list, 0, person{Name: "b"}) }
	remove := func(list []person) []person { return list[1:] }
	const two, twins = `[{"name":"a","x":1},{"name":"b","x":2}]`, `[{"name":"a","x":1},{"name":"a","x":2}]`
	for _, c := range []struct {
		name, stored string
		change       func([]person) []person
		want         string
	}{
		{"a replacement", `[{"name":"anna","admin":true}]`, replace, `refused: "0.admin"; embed tree.Unknown`},
		{"an unknown false", `[{"name":"anna","admin":false}]`, replace, `refused: 0.admin`},
		{"an unknown null", `[{"name":"anna","x":null}]`, replace, `refused: 0.x`},
		{"an unknown empty object", `[{"name":"anna","x":{}}]`, replace, `refused: 0.x`},
		{"a zero with the name of an omitted field elsewhere", `[{"name":"anna","home":{"city":"c","age":0}}]`, replace, `refused: 0.home.age`},
		{"an unknown field in an omitted struct", `[{"name":"anna","home":{"x":0}}]`, replace, `refused: 0.home.x`},
		{"omitted fields", `[{"name":"a","age":0,"ends":[],"home":{"city":""},"since":"0001-01-01T00:00:00Z"}]`, replace, `[{"name":"carl"}]`},
		{"another spelling", `[{"NAME":"a","AGE":0}]`, replace, `[{"name":"carl"}]`},
		{"a removal and an addition", two, func(list []person) []person { return append(list[1:], person{Name: "c"}) }, `refused: 0.x`},
		{"a removal", two, remove, `[{"name":"b","x":2}]`},
		{"a copy at the end", two, add, `[{"name":"a","x":1},{"name":"b","x":2},{"name":"a"}]`},
		{"a copy at the start", two, prepend, `refused: 1.x`},
		{"a copy of an element that hides nothing", `[{"name":"a","x":1},{"name":"b"}]`, prepend, `[{"name":"b"},{"name":"a","x":1},{"name":"b"}]`},
		{"a removal of one twin", twins, remove, `refused: 0.x`},
		{"a removal of both twins", twins, func(list []person) []person { return list[:0] }, `[]`},
		{"an addition after twins", twins, add, `[{"name":"a","x":1},{"name":"a","x":2},{"name":"a"}]`},
		{"a removal of an identical twin", `[{"name":"a","x":1},{"name":"a","x":1}]`, remove, `[{"name":"a","x":1}]`},
	} {
		expect(t, c.name, c.stored, c.change, c.want)
		expect(t, c.name+" beside a JSON method", `{"list":`+c.stored+`}`, func(r besideMethod) besideMethod {
			r.List = c.change(r.List)
			return r
		}, inRecord(c.want))
	}
	type team struct{ Members []person }
	expect(t, "an unknown field beside the array", `{"Members":[{"name":"a"}],"x":1}`,
		func(v team) team { return team{replace(v.Members)} }, `{"Members":[{"name":"carl"}],"x":1}`)
	expect(t, "a nested array", `[{"Members":[{"name":"a","x":1}]}]`,
		func(v []team) []team { return []team{{add(v[0].Members)}} }, `refused: 0.Members.0.x`)
	expect(t, "a Go array that is too short", `[[1,2,3]]`, func(v [][2]int) [][2]int { v[0][0]++; return v }, `refused: "0.2"; let the Go type read`)
	expect(t, "the other direction of a route", `{"list":[{"name":"a","ends":[1,2],"x":1}]}`,
		func(r besideMethod) besideMethod { r.List[0].Ends = []int{2, 1}; return r }, `refused: list.0.x`)
}

func TestAnEditBesideAnUnchangedElementWithUnknownFieldsPasses(t *testing.T) {
	rename := func(list []person) []person { list[0].Name = "carl"; return list }
	const beside = `[{"name":"a"},{"name":"b","x":1}]`
	for _, c := range []struct {
		name, stored string
		change       func([]person) []person
		want         string
	}{
		{"an edit", beside, rename, `[{"name":"carl"},{"name":"b","x":1}]`},
		{"an edit and an addition", beside, func(l []person) []person { return append(rename(l), person{Name: "d"}) },
			`[{"name":"carl"},{"name":"b","x":1},{"name":"d"}]`},
		{"an edit and a later removal", `[{"name":"a"},{"name":"b","x":1},{"name":"c"}]`, func(l []person) []person { return rename(l)[:2] },
			`[{"name":"carl"},{"name":"b","x":1}]`},
		{"twins", `[{"name":"a"},{"name":"b","x":1},{"name":"b","x":2}]`, rename, `[{"name":"carl"},{"name":"b","x":1},{"name":"b","x":2}]`},
		{"another order inside an element", `[{"name":"a","ends":[1,2]},{"name":"b","x":1}]`, func(l []person) []person { slices.Reverse(l[0].Ends); return l },
			`[{"name":"a","ends":[2,1]},{"name":"b","x":1}]`},
		{"edits that look like a move", `[{"name":"a","age":1},{"name":"a","age":2,"x":1}]`, func(l []person) []person { l[0].Age++; l[1].Age++; return l },
			`refused: 1.x`},
		{"an edit that makes a twin", beside, func(l []person) []person { l[0].Name = "b"; return l }, `refused: 1.x`},
		{"an edit of a twin", `[{"name":"b"},{"name":"b","x":1}]`, rename, `refused: 1.x`},
	} {
		expect(t, c.name, c.stored, c.change, c.want)
		expect(t, c.name+" beside a JSON method", `{"list":`+c.stored+`}`, func(r besideMethod) besideMethod {
			r.List = c.change(r.List)
			return r
		}, inRecord(c.want))
	}
}

// besideMethod is a type for which MayReorder is true.
type besideMethod struct {
	List []person        `json:"list"`
	Raw  json.RawMessage `json:"raw,omitempty"`
}

func inRecord(want string) string {
	if strings.HasPrefix(want, "refused: ") {
		return strings.Replace(want, `"0.`, `"list.0.`, 1)
	}
	return `{"list":` + want + `}`
}

func TestLinksInArrays(t *testing.T) {
	link := tree.LinkValue(tree.Path{"users", "anna"}).String()
	expect(t, "a list of links", `[`+link+`,`+link+`]`, func(v []string) []string { v[1] = "x"; return v }, `[`+link+`,"x"]`)
	expect(t, "a link that is read as a string", `[{"name":`+link+`}]`, func(v []person) []person { v[0].Age++; return v }, `refused: tree.Value`)
	type entry struct {
		Name tree.Value
		Age  int
	}
	expect(t, "a link that is read as a Value", `[{"Name":`+link+`}]`, func(v []entry) []entry { v[0].Age++; return v }, `[{"Age":1,"Name":`+link+`}]`)
}

// renamed reads the former name of its field.
type renamed struct {
	Title string `json:"title"`
}

func (r *renamed) UnmarshalJSON(data []byte) error {
	var stored struct{ Title, Name string }
	err := json.Unmarshal(data, &stored)
	r.Title = cmp.Or(stored.Title, stored.Name)
	return err
}

// tidy is sorted, and lacks the elements without a title.
type tidy []renamed

func (l *tidy) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]renamed)(l))
	*l = slices.DeleteFunc(*l, func(r renamed) bool { return r.Title == "" })
	slices.SortFunc(*l, func(a, b renamed) int { return cmp.Compare(a.Title, b.Title) })
	return err
}

func TestUnknownFieldsFollowElementsThroughMethods(t *testing.T) {
	add := func(l tidy) tidy { return append(l, renamed{"c"}) }
	expect(t, "sorted", `[{"title":"b","x":2},{"title":"a","x":1}]`, add, `[{"title":"a","x":1},{"title":"b","x":2},{"title":"c"}]`)
	expect(t, "filtered", `[{"x":0},{"title":"a","x":1}]`, add, `[{"x":0},{"title":"a","x":1},{"title":"c"}]`)
	expect(t, "converted and sorted", `[{"name":"b","x":2},{"name":"a","x":1}]`, add, `refused: tree.Unknown`)
	expect(t, "converted and filtered", `[{"x":0},{"name":"a"}]`, add, `refused: read every element`)

	stored := parse(t, `[{"name":"b","x":2},{"name":"a","x":1}]`)
	got, err := edit(t, preserve.Rewrite, stored, func(l []renamed) []renamed { return l })
	if want := `[{"name":"b","title":"b","x":2},{"name":"a","title":"a","x":1}]`; err != nil || got.String() != want {
		t.Errorf("a conversion gives %v, %v, want %s", got, err, want)
	}
	got, err = edit(t, preserve.Merge, stored, func(l []renamed) []renamed { return l[1:] })
	if want := `[{"name":"a","x":1}]`; err != nil || got.String() != want {
		t.Errorf("a removal gives %v, %v, want %s", got, err, want)
	}
}

// visible is what an old release knows of an element. The types below embed it.
type visible struct {
	Name string
	Rank int `json:",omitempty"`
}

func (v *visible) part() *visible { return v }

type (
	// newer is the oracle: it has every field, so the same edits leave it with the right result.
	newer struct {
		visible
		Admin *bool `json:",omitempty"`
		Quota *int  `json:",omitempty"`
	}
	older    struct{ visible }
	carrying struct {
		tree.Unknown
		visible
	}
	olderWithMethod struct {
		visible
		Raw json.RawMessage `json:",omitempty"`
	}
)

// The kinds of steps. The first three must pass unless elements are twins.
const (
	stepAppend = iota
	stepRemove
	stepSort
	stepInsert
	stepShuffle
	stepEdit
	stepReplace
	stepKinds
)

// applySteps makes edits that follow from the seed and the visible fields. What it adds or edits has a rank of
// its own, since no program can tell an edit that yields another element's content from a move.
func applySteps[E any, P interface {
	*E
	part() *visible
}](list []E, seed uint64, steps []int) []E {
	r := rand.New(rand.NewPCG(seed, 1))
	for n, step := range steps {
		var added E
		*P(&added).part() = visible{fmt.Sprint("n", r.IntN(4)), 10 + n}
		i := r.IntN(max(len(list), 1))
		switch {
		case step == stepAppend || len(list) == 0:
			list = append(list, added)
		case step == stepRemove:
			list = slices.Delete(list, i, i+1)
		case step == stepSort:
			slices.SortStableFunc(list, func(a, b E) int { return cmp.Compare(P(&a).part().Name, P(&b).part().Name) })
		case step == stepInsert:
			list = slices.Insert(list, i, added)
		case step == stepShuffle:
			r.Shuffle(len(list), reflect.Swapper(list))
		case step == stepEdit:
			P(&list[i]).part().Rank = 10 + n
		case step == stepReplace:
			list[i] = added
		}
	}
	return list
}

func TestNoEditOfAnArrayMisplacesOrDropsAnUnknownField(t *testing.T) {
	refused, passed := 0, 0
	for seed := range uint64(3600) {
		r := rand.New(rand.NewPCG(seed, 0))
		before, distinct, hides := make([]newer, 1+r.IntN(6)), make(map[visible]bool), false
		for i := range before {
			before[i].visible = visible{fmt.Sprint("n", r.IntN(4)), r.IntN(3)}
			if r.IntN(3) == 0 {
				before[i].Admin, hides = new(r.IntN(2) == 0), true
			}
			if r.IntN(3) == 0 {
				before[i].Quota, hides = new(r.IntN(2)), true
			}
			distinct[before[i].visible] = true
		}
		steps := make([]int, 1+r.IntN(3))
		for i := range steps {
			steps[i] = r.IntN(stepKinds)
		}
		after := applySteps(slices.Clone(before), seed, steps)
		stored, want := valueOf(t, reflect.ValueOf(before)), valueOf(t, reflect.ValueOf(after))

		twins := len(distinct) < len(before)
		adds := slices.Contains(steps, stepAppend) || slices.Contains(steps, stepInsert) || len(steps) > len(before)
		mustPass := !hides || slices.Max(steps) == stepAppend ||
			!twins && slices.Max(steps) < stepEdit && !(adds && slices.Contains(steps, stepRemove))
		// stays reports whether every element with unknown fields seems to have kept its index.
		stays := true
		for i, e := range before {
			stays = stays && (e.Admin == nil && e.Quota == nil || i < len(after) && after[i].visible == e.visible)
		}
		mustPass = mustPass || stays && !twins
		// A type that lacks the fields cannot see that twins have changed places.
		invisible := twins && slices.Contains(steps, stepShuffle)
		for i, e := range after {
			invisible = invisible && (i < len(before) && e.visible == before[i].visible || !distinct[e.visible])
		}

		for kind, merge := range merges {
			got, err := edit(t, merge, stored, func(l []carrying) []carrying { return applySteps(l, seed, steps) })
			if err != nil || !got.Equal(want) {
				t.Fatalf("seed %d: with Unknown, %s of %v gives %v, %v, want %v", seed, kind, stored, got, err, want)
			}
			check := func(got tree.Value, err error) {
				if errors.Is(err, preserve.ErrAmbiguous) && !mustPass {
					refused++
				} else if passed++; err != nil || !got.Equal(want) && !invisible {
					t.Fatalf("seed %d: %s of %v with the steps %v gives %v, %v, want %v", seed, kind, stored, steps, got, err, want)
				}
			}
			check(edit(t, merge, stored, func(l []older) []older { return applySteps(l, seed, steps) }))
			check(edit(t, merge, stored, func(l []olderWithMethod) []olderWithMethod { return applySteps(l, seed, steps) }))
		}
	}
	t.Logf("%d edits passed, and %d were refused", passed, refused)
	if refused == 0 {
		t.Error("no edit was ambiguous")
	}
}

// The check that a merge reads back skips long arrays, but must still see what is beside them.
func TestAnEditBesideALongArrayReadsBack(t *testing.T) {
	type record struct {
		List   []person
		ByName map[string]person
	}
	list := strings.Repeat(`{"name":"a","x":1},`, 100)
	expect(t, "a deleted entry", `{"List":[`+list+`{"name":"b"}],"ByName":{"a":{"name":"a","x":1}}}`, func(r record) record {
		delete(r.ByName, "a")
		r.List = append(r.List, person{Name: "c"})
		return r
	}, `{"List":[`+list+`{"name":"b"},{"name":"c"}],"ByName":{}}`)
}

// upgraded reads the former field "name", and declared also has that field. tree.Unknown has no effect in either.
type upgraded struct {
	tree.Unknown
	Title string `json:"title"`
}

func (u *upgraded) UnmarshalJSON(text []byte) error {
	var d declared
	err := json.Unmarshal(text, &d)
	u.Title = d.Title
	return err
}

type declared struct {
	Name  string `json:"name"`
	Title string `json:"title"`
}

func (d *declared) UnmarshalJSON(text []byte) error {
	type plain declared
	err := json.Unmarshal(text, (*plain)(d))
	d.Title = cmp.Or(d.Title, d.Name)
	return err
}

func TestTheRefusalHasARemedyForAnElementWithAJSONMethod(t *testing.T) {
	const stored = `[{"name":"a","title":"a"}]`
	expect(t, "without the field", stored, func(v []upgraded) []upgraded { v[0].Title = "b"; return v }, `refused: declare that field`)
	expect(t, "with the field", stored, func(v []declared) []declared { v[0].Title = "b"; return v }, `[{"name":"a","title":"b"}]`)
}
