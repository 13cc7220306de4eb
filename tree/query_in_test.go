package tree

import (
	"errors"
	"net"
	"strings"
	"testing"
)

func TestInWithASoleSlice(t *testing.T) {
	type level uint8
	type entry struct{ F any }
	tr := treeOf(t, `{"all":{"a":{"F":"x"},"b":{"F":["x","y"]},"c":{"F":null},"d":{},"e":{"F":[]},"f":{"F":"AQ=="},"g":{"F":1},"h":{"F":"10.0.0.1"}}}`)
	for _, test := range []struct {
		list any
		want string
	}{
		{[]string{"x", "y"}, "a"}, {[]any{"x", "y"}, "a"}, {[2]string{"x", "y"}, "a"}, {[][]string{{"x", "y"}}, "b"}, {[]level{1}, "g"},
		{[]string(nil), ""}, {[]string{}, ""}, {[]any(nil), ""}, {[0]string{}, ""}, {[]byte(nil), ""}, {Path(nil), ""}, {net.IP(nil), ""},
		{[]byte{1}, "f"}, {[][]byte{{1}}, "f"}, {net.IPv4(10, 0, 0, 1), "h"}, {[]net.IP{net.IPv4(10, 0, 0, 1)}, "h"},
	} {
		in := Field("F").In(test.list)
		untyped, typed := strings.Join(selectKeys(t, tr, in), ""), strings.Join(keysOfResult(mustQueryFor[entry](t, in), tr), "")
		if untyped != test.want || typed != test.want {
			t.Errorf("%#v selects %q, and with a type %q; want %q", test.list, untyped, typed, test.want)
		}
		if rest := selectKeys(t, tr, Not(in)); len(rest) != 8-len(test.want) {
			t.Errorf("the negation for %#v selects %q", test.list, rest)
		}
	}
}

func TestInOnAFieldThatIsASlice(t *testing.T) {
	tr := treeOf(t, `{"all":{"a":{"tags":null},"b":{},"c":{"tags":[]},"d":{"tags":["x"]}}}`)
	tags := Field("tags")
	checkResult(t, mustQueryFor[typedUser](t, tags.In([]string(nil))), tr, `{}`)
	checkResult(t, mustQueryFor[typedUser](t, tags.In([]string{})), tr, `{}`)
	checkResult(t, mustQueryFor[typedUser](t, tags.In([][]string{{"x"}})), tr, `{"d":{"tags":["x"]}}`)
	_, err := Internals.QueryFor[typedUser](Internals.ChildrenOf(Path{"all"}), tags.In([]string{"x"}))
	if !errors.Is(err, ErrInvalid) {
		t.Errorf("a string as the value of a slice gives the error %v", err)
	}
}

func TestInIgnoresOrderAndRepetitions(t *testing.T) {
	name := Field("Name")
	identities := func(c Condition) [4]string {
		untyped, err := Subtree(Path{"all"}).Select(Keys().Where(c))
		must(t, err)
		return [4]string{Internals.QueryKey(untyped), Internals.RouteOf(untyped).Values, Internals.QueryKey(mustQueryFor[typedUser](t, c)), Internals.RouteFor[typedUser](Internals.ChildrenOf(Path{"all"}), c).Values}
	}
	given := []string{"c", "a", "b", "a"}
	want := identities(name.In("a", "b", "c"))
	for _, c := range []Condition{name.In(given), name.In("b", "c", "a"), name.In([3]any{"c", "b", "a"})} {
		if got := identities(c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if given[0] != "c" {
		t.Errorf("the argument has become %q", given)
	}
	// The log has conditions whose values are in any order.
	const logged = `{"_":"$key","where":{"a":{"in":[2,1,2,[2,1]]}}}`
	if got := query(t, logged).String(); got != logged {
		t.Errorf("%s is parsed as %s", logged, got)
	}
}
