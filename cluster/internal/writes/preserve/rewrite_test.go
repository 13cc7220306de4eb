package preserve_test

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

func TestRewriteDropsOnlyOverridingFieldsOrFails(t *testing.T) {
	const overriding, harmless = 100, 30
	// An element's former name overrides the result if it is true.
	elements := func(n int, element map[string]bool) []map[string]bool {
		return slices.Repeat([]map[string]bool{element}, n)
	}
	readsBack := func(v tree.Value) bool {
		list, _ := v.Get("list")
		for _, element := range list.Elements() {
			if former, _ := element.Get("former"); former.Bool() {
				return false
			}
		}
		return true
	}
	// The padding makes a trial count as expensive.
	for padding, wantErr := range map[int]error{1: nil, 20_000: tree.ErrTooLarge} {
		record := func(first, last map[string]bool) tree.Value {
			return valueOf(t, reflect.ValueOf(map[string]any{
				"list": slices.Concat(elements(overriding, first), elements(harmless, last)), "padding": make([]int, padding)}))
		}
		none, kept := map[string]bool{}, map[string]bool{"former": false}
		known := valueOf(t, reflect.ValueOf(map[string]any{"list": elements(overriding+harmless, none)}))
		got, err := preserve.Rewrite(record(map[string]bool{"former": true}, kept), known, known, preserve.Type{ReadsBack: readsBack})
		if !errors.Is(err, wantErr) || err == nil && !got.Equal(record(none, kept)) {
			t.Errorf("padding %d: got %.200s and error %v, want error %v", padding, got, err, wantErr)
		}
	}
}

func TestRewriteKeepsTheRestOfManyOverridingObjects(t *testing.T) {
	list := func(element map[string]map[string]int) tree.Value {
		return valueOf(t, reflect.ValueOf(slices.Repeat([]map[string]map[string]int{element}, 50)))
	}
	known := list(map[string]map[string]int{})
	readsBack := func(v tree.Value) bool {
		for _, element := range v.Elements() {
			legacy, _ := element.Get("legacy")
			if _, overrides := legacy.Get("timeout"); overrides {
				return false
			}
		}
		return true
	}
	stored := list(map[string]map[string]int{"legacy": {"note": 1, "timeout": 1}})
	got, err := preserve.Rewrite(stored, known, known, preserve.Type{ReadsBack: readsBack})
	if err != nil || !got.Equal(list(map[string]map[string]int{"legacy": {"note": 1}})) {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestRewriteBuildsNothingIfTheTypeHasAllThatIsStored(t *testing.T) {
	known, written := parse(t, `{"a":1,"b":{"c":2,"d":0},"e":[3]}`), parse(t, `{"a":5,"b":{"c":2,"d":6}}`)
	for _, text := range []string{`{"a":1,"b":{"c":2,"d":0},"e":[3]}`, `{"a":1,"b":{"c":2}}`, `{}`} {
		stored := parse(t, text)
		allocations := testing.AllocsPerRun(10, func() {
			got, err := preserve.Rewrite(stored, known, written, preserve.Type{})
			if err != nil || !got.Equal(written) {
				t.Errorf("Rewrite of %v = %v, %v; want %v", stored, got, err, written)
			}
		})
		if allocations > 0 {
			t.Errorf("Rewrite of %v made %v allocations", stored, allocations)
		}
	}
}
