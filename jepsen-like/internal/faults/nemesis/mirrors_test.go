package nemesis

import (
	"errors"
	"maps"
	"testing"
)

// faultyRoutes records the faulty links.
type faultyRoutes struct {
	Links
	set map[route]Link
}

func (f faultyRoutes) SetLink(from, to string, link Link) error {
	if f.set[route{from, to}] = link; link == (Link{}) {
		delete(f.set, route{from, to})
	}
	return nil
}

func TestMirrorSharesLinksOfItsZone(t *testing.T) {
	got := faultyRoutes{set: map[route]Link{}}
	z := NewZonedLinks(got, []string{"a", "b", "c"}, []string{"m1", "m2"})
	check := func(step string, err error, want map[route]Link) {
		t.Helper()
		if err != nil || !maps.Equal(got.set, want) {
			t.Fatalf("%s: got %v, %v; want %v", step, got.set, err, want)
		}
	}
	slow, cut := Link{Delay: 1}, Link{Cut: true}
	shared := map[route]Link{{"a", "b"}: slow, {"m1", "b"}: slow, {"a", "m2"}: slow}
	own := []route{{"m1", "b"}, {"m1", "a"}}
	check("a fault between members", z.SetLink("a", "b", slow), shared)
	check("a cut that ends first", errors.Join(z.cutOnly(own), z.cutOnly(nil)), shared)
	check("a cut that ends last", errors.Join(z.cutOnly(own), z.SetLink("a", "b", Link{})), map[route]Link{own[0]: cut, own[1]: cut})
	check("no fault", z.cutOnly(nil), nil)
}
