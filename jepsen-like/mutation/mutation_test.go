package mutation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"example.com/gstate/jepsen-like/mutation"
)

var module = fstest.MapFS{
	"p/p_test.go": {Data: []byte("package p\nfunc g() { f(1) }\n")},
	"p/p.go": {Data: []byte(`package p
const limit = 3 + 1
func f(n int) int {
	if n < limit-1 && n != 0 {
		n++
	}
	return n + 1
}
`)},
}

func find(t *testing.T) []mutation.Mutation {
	t.Helper()
	found, err := mutation.Find(module, "p/*.go")
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestFindAppliesEachOperator(t *testing.T) {
	want := []string{
		"p/p.go:4: `n < limit-1 && n != 0` to `!(n < limit-1 && n != 0)`",
		"p/p.go:4: `n < limit-1 && n != 0` to `n < limit-1 || n != 0`",
		"p/p.go:4: `n < limit-1` to `n <= limit-1`",
		"p/p.go:4: `n != 0` to `n == 0`",
		"p/p.go:5: delete `n++`",
		"p/p.go:7: `n + 1` to `n`",
	}
	if got := find(t); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("found %v\nwant  %v", got, want)
	}
	if _, err := mutation.Find(module, "missing/*.go"); err == nil {
		t.Error("a pattern without files was accepted")
	}
}

func TestDrawRepeatsAndAvoidsOverlaps(t *testing.T) {
	for seed := range uint64(20) {
		drawn := mutation.Draw(find(t), seed, 10)
		if again := mutation.Draw(find(t), seed, 10); fmt.Sprint(again) != fmt.Sprint(drawn) {
			t.Fatalf("seed %d gave %v, then %v", seed, drawn, again)
		}
		whole := slices.ContainsFunc(drawn, func(m mutation.Mutation) bool { return strings.Contains(m.Old, "&&") })
		if want := map[bool]int{true: 3, false: 4}[whole]; len(drawn) != want {
			t.Errorf("seed %d gave %v, want %d mutations", seed, drawn, want)
		}
	}
}

func TestOverlayGuardsEachMutationByItsNumber(t *testing.T) {
	set := mutation.Overlay("m", find(t)[3:])
	if len(set.Files) != 2 || set.Files[0].Package != "m/p" {
		t.Fatalf("files are %v", set.Files)
	}
	for _, want := range []string{
		`((activeMutation == "1") && (n == 0) || !(activeMutation == "1") && (n != 0))`,
		`if !(activeMutation == "2") { n++ }`,
		`return mutatedOperand((activeMutation == "3"), n, n + 1)`,
	} {
		if !strings.Contains(set.Files[0].Content, want) {
			t.Errorf("%s is not in\n%s", want, set.Files[0].Content)
		}
	}
}
