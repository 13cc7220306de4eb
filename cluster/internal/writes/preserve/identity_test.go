package preserve_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

// member is an element whose Email the updating type lacks. Name and Site identify it together.
type member struct {
	Name, Site, Title, Groups string
	Roles                     []string
	Active                    bool
	Email                     string `json:",omitempty"`
}

// roster generates arrays of members. It takes the place of marshal methods, so that the seed decides every order.
type roster struct {
	*rand.Rand
	// reorders is Type.Reorders. unordered means that the array is itself a set. composite means that no name is unique.
	reorders, unordered, composite bool
}

func shuffled[T any](r roster, list []T) []T {
	list = slices.Clone(list)
	r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func (r roster) members() []member {
	members := make([]member, 3+r.IntN(4))
	if r.composite {
		members = make([]member, 9)
	}
	for i := range members {
		m := member{Name: fmt.Sprint("n", i), Groups: "x,y,z", Roles: []string{"a", "b", "c"}}
		if r.composite {
			m.Name, m.Site, m.Groups = fmt.Sprint("n", i/3), fmt.Sprint("s", i%3), ""
		} else if i == 0 {
			m.Title, m.Roles = "lead", append(m.Roles, "owner", "billing")
		}
		m.Email = m.Name + "@" + m.Site
		members[i] = m
	}
	return r.reordered(members)
}

func (r roster) reordered(members []member) []member {
	members = slices.Clone(members)
	for i, m := range members {
		if r.reorders { // without a JSON method, the order of a list is data
			members[i].Roles = shuffled(r, m.Roles)
		}
		members[i].Groups = strings.Join(shuffled(r, strings.Split(m.Groups, ",")), ",")
	}
	if r.unordered {
		return shuffled(r, members)
	}
	return members
}

// edited renames no member, and replaces none in its position, which would look the same.
func (r roster) edited(members []member) []member {
	members = r.reordered(members)
	for i := range members {
		members[i].Active = r.IntN(4) > 0
	}
	a, b := &members[r.IntN(len(members))], &members[r.IntN(len(members))]
	a.Roles, b.Roles = b.Roles, a.Roles
	if r.IntN(2) == 0 {
		members = shuffled(r, members)
	}
	switch i := r.IntN(len(members)); r.IntN(3) {
	case 0:
		return slices.Delete(members, i, i+1)
	case 1:
		return slices.Insert(members, i, member{Name: "new", Roles: a.Roles, Groups: a.Groups})
	}
	return members
}

func parse(t *testing.T, text string) tree.Value {
	t.Helper()
	v, err := tree.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func encodeMembers(t *testing.T, members []member, withEmails bool) tree.Value {
	t.Helper()
	members = slices.Clone(members)
	for i := range members {
		if !withEmails {
			members[i].Email = ""
		}
	}
	text, err := json.Marshal(members)
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, string(text))
}

// acceptAll makes the result depend on the pairing of elements alone.
func acceptAll(tree.Value) bool { return true }

func TestAnUnknownFieldNeverMovesToAnElementWithAnotherName(t *testing.T) {
	for name, r := range map[string]roster{
		"plain lists":              {},
		"sets in a list":           {reorders: true},
		"sets in a set":            {reorders: true, unordered: true},
		"two-part names in a list": {reorders: true, composite: true},
		"two-part names in a set":  {reorders: true, composite: true, unordered: true},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(200) {
				r.Rand = rand.New(rand.NewPCG(seed, 0))
				members := r.members()
				stored := encodeMembers(t, members, true)
				if r.reorders {
					members = r.reordered(members)
				}
				want := r.edited(members)
				known, written := encodeMembers(t, members, false), encodeMembers(t, want, false)
				for _, merge := range []mergeFunc{preserve.Rewrite, preserve.Merge} {
					var got []member
					merged, err := merge(stored, known, written, preserve.Type{ReadsBack: acceptAll, Reorders: r.reorders})
					if err == nil {
						err = merged.Decode(&got)
					}
					same := func(a, b member) bool {
						return a.Name == b.Name && a.Site == b.Site && a.Active == b.Active && a.Email == b.Email
					}
					if err != nil || !slices.EqualFunc(got, want, same) {
						t.Fatalf("seed %d: %v\n got %v, %v\nwant %v", seed, members, got, err, want)
					}
				}
			}
		})
	}
}

func TestEvidenceOfIdentity(t *testing.T) {
	// Each element of before is stored with its position, from 1, in an unknown field. want lists those fields afterwards.
	for _, c := range []struct{ name, before, after, want string }{
		{"legs exchange their times", `[{"t":"p","l":["a","b"]},{"t":"q","l":["b","c"]}]`, `[{"t":"p","l":["b","c"]},{"t":"q","l":["a","b"]}]`, "21"},
		{"legs get new times", `[{"t":"p","l":["a","b"]},{"t":"q","l":["b","c"]},{"t":"r","l":["c","d"]}]`, `[{"t":"s","l":["b","c"]}]`, "2"},
		{"a list is the identity", `[{"is":"on","l":["p","q"]},{"is":"off","l":["r","s"]}]`, `[{"is":"off","l":["p","q"]},{"is":"on","l":["r","s"]}]`, "12"},
		{"seats are exchanged, and one name is empty", `[{"n":"a","s":"p"},{"n":"b","s":"q"},{"n":"c","s":"r"},{"n":"","s":"s"}]`,
			`[{"n":"a","s":"q"},{"n":"b","s":"p"},{"n":"c","s":"r"},{"n":"","s":"s"}]`, "1234"},
		{"most of a list stays", `[{"l":["p","q","r"]},{"l":["s","t","u"]}]`, `[{"l":["s","t","r"]},{"l":["p","q","u"]}]`, "21"},
		{"a list repeats a value", `[{"l":["p","p"]},{"l":["q","q"]}]`, `[{"l":["q"]}]`, "2"},
		{"pairs are the identity", `[{"l":["a","b"]},{"l":["b","c"]},{"l":["c","a"]}]`, `[{"l":["c","a"],"s":"up"},{"l":["b","c"],"s":"up"}]`, "32"},
		{"names have the same words", `[{"n":"10.0.1.2"},{"n":"10.0.2.1"}]`, `[{"n":"10.0.2.1","s":"up"}]`, "2"},
		{"such names outlast another unique field", `[{"n":"10.0.1.2","t":"a"},{"n":"10.0.2.1","t":"b"}]`, `[{"n":"10.0.2.1","t":"c"}]`, "2"},
		{"a new element has a removed one's number", `[{"n":"a","k":1},{"n":"b","k":2},{"n":"b","k":3}]`, `[{"n":"b","k":2},{"n":"b","k":3},{"n":"c","k":1}]`, "230"},
		{"seats are exchanged, and many names are empty", `[{"n":"a","s":"p"},{"n":"b","s":"q"},{"s":"r"}]`, `[{"n":"a","s":"q"},{"n":"b","s":"p"},{"s":"r"}]`, "123"},
		{"seats are exchanged, and many names are equal", `[{"n":"a","s":"p"},{"n":"b","s":"q"},{"n":"c","s":"r"},{"n":"c","s":"s"}]`,
			`[{"n":"a","s":"q"},{"n":"b","s":"p"},{"n":"c","s":"r"},{"n":"c","s":"s"}]`, "1234"},
		{"only the order of a list differs", `[{"l":["a","b"]},{"l":["b","a"]}]`, `[{"l":["b","a"],"up":true},{"l":["a","b"],"up":true}]`, "21"},
		{"points share coordinates", `[{"p":[1,3]},{"p":[2,3]},{"p":[3,2]}]`, `[{"p":[2,3],"up":true},{"p":[3,2],"up":true}]`, "23"},
		{"the owner's successor takes its place", `[{"n":"a","r":["user","owner"]},{"n":"b","r":["user"]},{"n":"c","r":["user"]}]`,
			`[{"n":"b","r":["user","owner"]},{"n":"c","r":["user"]}]`, "23"},
	} {
		stored := ""
		for i, part := range strings.Split(c.before, "{")[1:] {
			stored += fmt.Sprintf(`{"x":%d,%s`, i+1, part)
		}
		for _, reorders := range []bool{false, true} {
			for _, merge := range []mergeFunc{preserve.Merge, preserve.Rewrite} {
				merged, err := merge(parse(t, "["+stored), parse(t, c.before), parse(t, c.after), preserve.Type{ReadsBack: acceptAll, Reorders: reorders})
				if got := unknownFields(merged); err != nil || got != c.want {
					t.Errorf("%s, reorders %v: got %s, %v, want %s", c.name, reorders, got, err, c.want)
				}
			}
		}
	}
}

func TestANewElementInheritsNothingByTheOrderOfASet(t *testing.T) {
	const one, other = `"l":["p","q"],"s":"p,q"}`, `"l":["q","p"],"s":"q,p"}`
	stored := parse(t, `[{"x":1,"n":"a",`+one+`,{"x":2,"n":"b",`+other+`]`)
	known, written := parse(t, `[{"n":"a",`+one+`,{"n":"b",`+other+`]`), parse(t, `[{"n":"b",`+other+`,{"n":"c",`+one+`]`)
	for _, merge := range []mergeFunc{preserve.Merge, preserve.Rewrite} {
		merged, err := merge(stored, known, written, preserve.Type{ReadsBack: acceptAll, Reorders: true})
		if err != nil || unknownFields(merged) != "20" {
			t.Errorf("got %v, %v", merged, err)
		}
	}
}

func TestPositionsInOverlappingSetsDoNotOutweighNames(t *testing.T) {
	const a, b = `"n":"a","l":["p","q","r"]}`, `"n":"b","l":["q","p","r","s"]}`
	stored, known := parse(t, `[{"x":1,`+a+`,{"x":2,`+b+`]`), parse(t, `[{`+a+`,{`+b+`]`)
	for _, written := range []string{
		`[{"n":"a","l":["q","p","r"],"up":true},{"n":"b","l":["p","q","s","r"],"up":true}]`,
		`[{"n":"a","l":["q","p","r","s"],"up":true},{"n":"b","l":["p","q","r","s"],"up":true}]`,
	} {
		merged, err := preserve.Merge(stored, known, parse(t, written), preserve.Type{ReadsBack: acceptAll, Reorders: true})
		if err != nil || unknownFields(merged) != "12" {
			t.Errorf("got %v, %v", merged, err)
		}
	}
}

func unknownFields(array tree.Value) (digits string) {
	for _, element := range array.Elements() {
		x, _ := element.Get("x")
		digits += fmt.Sprint(x.Int())
	}
	return digits
}

func TestUnknownFieldsFollowElementsThatTheTypeSortsOrFilters(t *testing.T) {
	known, written := parse(t, `[{"Name":"a"},{"Name":"b"}]`), parse(t, `[{"Name":"a2"},{"Name":"b2"}]`)
	for _, stored := range []string{
		`[{"Name":"b","x":2},{"Name":"a","x":1}]`,
		`[{"name":"b","x":2},{"name":"a","x":1}]`,
		`[{"Name":"","x":3},{"Name":"a","x":1},{"Name":"b","x":2}]`,
	} {
		for _, merge := range []mergeFunc{preserve.Merge, preserve.Rewrite} {
			merged, err := merge(parse(t, stored), known, written, preserve.Type{ReadsBack: acceptAll, Reorders: true})
			if err != nil || unknownFields(merged) != "12" {
				t.Errorf("%s became %v, %v", stored, merged, err)
			}
		}
	}
}
