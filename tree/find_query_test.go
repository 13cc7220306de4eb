package tree

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

type queriedRoom struct {
	Members map[string]bool `json:"members,omitempty"`
	Owner   string          `json:"owner,omitempty"`
	Size    int             `json:"size,omitempty"`
	Idle    time.Duration   `json:"idle,omitempty"`
}

func treeOfRooms(t *testing.T, rooms map[string]queriedRoom) *Tree {
	t.Helper()
	value, err := ValueOf(rooms)
	if err != nil {
		t.Fatal(err)
	}
	edit := New().Edit()
	if err := edit.Set(Path{"rooms"}, value); err != nil {
		t.Fatal(err)
	}
	edit.Commit()
	return edit.Tree()
}

func keysOfResult(q Query, t *Tree) (keys []string) {
	result, _ := q.Eval(t)
	for key := range result.Members() {
		keys = append(keys, key)
	}
	return keys
}

func TestFieldAtTakesKeysLiterally(t *testing.T) {
	names := []string{"anna", `"anna"`, "anna.x", " anna", "anna ", "", "$key", "$or", "$invalid x", "*", "**", "a = true or b", `\`, "\n", "\x00", "\ufffd", "1", "01"}
	rooms := map[string]queriedRoom{}
	for _, name := range names {
		rooms[name] = queriedRoom{Members: map[string]bool{name: true}}
	}
	state := treeOfRooms(t, rooms)
	for _, name := range names {
		member := FieldAt("members", name).Equals(true)
		typed, err := Internals.QueryFor[queriedRoom](Internals.ChildrenOf(Path{"rooms"}), member)
		if got := keysOfResult(typed, state); err != nil || !slices.Equal(got, []string{name}) {
			t.Errorf("%q selects %q, error %v", name, got, err)
		}
		first, err := Subtree(Path{"rooms", name}).Select(Each(Whole()).Keyed().Where(FieldAt(name).Equals(true)))
		if got := keysOfResult(first, state); err != nil || !slices.Equal(got, []string{"members"}) {
			t.Errorf("%q as the first key selects %q, error %v", name, got, err)
		}
	}
	for _, name := range []string{"_", "#", "\xff", strings.Repeat("x", MaxKeyBytes+1)} {
		member := FieldAt("members", name).Equals(true)
		_, typed := Internals.QueryFor[queriedRoom](Internals.ChildrenOf(Path{"rooms"}), member)
		_, untyped := Subtree(Path{"rooms"}).Select(Each(Whole()).Where(member))
		if !errors.Is(typed, ErrInvalid) || untyped == nil {
			t.Errorf("%.10q gives the errors %v and %v", name, typed, untyped)
		}
	}
}

func TestQueryForSelectsWhatFindSelects(t *testing.T) {
	state := treeOfRooms(t, map[string]queriedRoom{
		"a": {Owner: "anna", Size: 2, Members: map[string]bool{"bob": true}},
		"b": {Owner: "bob", Size: -1, Members: map[string]bool{"bob": false}},
		"c": {},
	})
	owner, bob := Field("owner"), FieldAt("members", "bob")
	for i, where := range []Condition{
		{}, Or(), And(), Not(Or()), owner.In(), owner.In([]string{"anna", ""}), owner.Equals(""), owner.Differs("anna"), owner.HasPrefix(""), owner.Missing(),
		bob.Equals(true), bob.Equals(false), bob.Exists(), Field("size").Below(1), Field("$key").Equals("b"), Or(owner.Equals("bob"), bob.Equals(true)),
	} {
		page, _, findErr := Find[queriedRoom](state, Path{"rooms"}, Search{Where: where})
		var want []string
		for _, item := range page {
			want = append(want, item.Key())
		}
		query, err := Internals.QueryFor[queriedRoom](Internals.ChildrenOf(Path{"rooms"}), where)
		if got := keysOfResult(query, state); errors.Join(findErr, err) != nil || !slices.Equal(got, want) {
			t.Errorf("condition %d selects %q, want %q; error %v", i, got, want, errors.Join(findErr, err))
		}
	}
	for i, where := range []Condition{Field("onwer").Equals("anna"), owner.Equals(1), Field("idle").Above(time.Second), Not(Field("idle").Above(time.Second))} {
		if query, err := Internals.QueryFor[queriedRoom](Internals.ChildrenOf(Path{"rooms"}), where); !errors.Is(err, ErrInvalid) {
			t.Errorf("invalid condition %d gives %v, error %v", i, query, err)
		}
	}
}

func TestQueryForAGroup(t *testing.T) {
	state := treeOfRooms(t, map[string]queriedRoom{
		"a":   {Owner: "anna", Members: map[string]bool{"anna": true, "bob": false}},
		"b.c": {Members: map[string]bool{"bob": true}},
		"*":   {Members: map[string]bool{"cleo": true}},
	})
	for pattern, want := range map[string][]string{
		"rooms.*.members":   {`"*".members.cleo`, "a.members.anna", `"b.c".members.bob`},
		"*.a.members":       {"rooms.a.members.anna"},
		`rooms."*".members`: {"cleo"},
	} {
		g, err := Internals.ParseGroup(pattern)
		if err != nil {
			t.Fatal(err)
		}
		query, err := Internals.QueryFor[bool](g, Field("").Equals(true))
		got := keysOfResult(query, state)
		slices.Sort(got)
		slices.Sort(want)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s selects %q, want %q; error %v", pattern, got, want, err)
		}
	}
	// A query would compare the key without the group's root, and so select other entries than Find.
	g, _ := Internals.ParseGroup("rooms.*.members")
	if query, err := Internals.QueryFor[bool](g, Field("$key").Differs("rooms.a.members.anna")); !errors.Is(err, ErrInvalid) {
		t.Errorf("a condition on $key gives %v, error %v", query, err)
	}
}
