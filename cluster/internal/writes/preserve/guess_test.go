package preserve_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/writes/preserve"
)

func TestAGuessIsReportedOnlyIfUnknownFieldsDependOnIt(t *testing.T) {
	const stored, known = `[{"n":"a","x":1},{"n":"b"}]`, `[{"n":"a"},{"n":"b"}]`
	for _, c := range []struct {
		name, stored, known, written string
		want                         bool
	}{
		{"no edit", stored, known, known, false},
		{"a move", stored, known, `[{"n":"b"},{"n":"a"}]`, false},
		{"an addition", stored, known, `[{"n":"c"},{"n":"a"},{"n":"b"}]`, false},
		{"a removal", stored, known, `[{"n":"b"}]`, false},
		{"an edit of an element without unknown fields", stored, known, `[{"n":"a"},{"n":"c"}]`, false},
		{"no unknown fields", known, known, `[{"n":"c"},{"n":"d"}]`, false},
		{"an omitted zero field", `[{"n":"a","k":0}]`, `[{"n":"a"}]`, `[{"n":"c"}]`, false},
		{"another spelling", `[{"N":"a"}]`, `[{"n":"a"}]`, `[{"n":"c"}]`, false},
		{"an unknown field beside the array", `{"x":1,"l":[{"n":"a"}]}`, `{"l":[{"n":"a"}]}`, `{"l":[{"n":"c"}]}`, false},
		{"a renaming or a replacement", stored, known, `[{"n":"c"},{"n":"b"}]`, true},
		{"an edit", stored, known, `[{"n":"b"},{"n":"a","up":true}]`, true},
		{"a removal and an addition, or a move with an edit", stored, known, `[{"n":"b"},{"n":"c"}]`, true},
		{"a removal of one of two equal elements", `[{"n":"a","x":1},{"n":"a"}]`, `[{"n":"a"},{"n":"a"}]`, `[{"n":"a"}]`, true},
		{"a nested unknown field", `{"l":[{"m":[{"n":"a","x":1}]}]}`, `{"l":[{"m":[{"n":"a"}]}]}`, `{"l":[{"m":[{"n":"a"}],"up":true}]}`, true},
	} {
		for _, reorders := range []bool{false, true} {
			for _, merge := range []mergeFunc{preserve.Merge, preserve.Rewrite} {
				var guessed bool
				_, err := merge(parse(t, c.stored), parse(t, c.known), parse(t, c.written), preserve.Type{ReadsBack: acceptAll, Reorders: reorders, Guessed: &guessed})
				if err != nil || guessed != c.want {
					t.Errorf("%s, reorders %v: guessed %v, %v", c.name, reorders, guessed, err)
				}
			}
		}
	}
}

// The values are few, so that the edits defeat the pairing. Only an edit that turns one element into a copy
// of another is left out, because no program can tell it from a move.
func TestEveryWrongPairingIsReported(t *testing.T) {
	type element struct {
		content string
		unknown int
	}
	encode := func(elements []element, withUnknown bool) string {
		var parts []string
		for _, e := range elements {
			if withUnknown {
				e.content += fmt.Sprintf(`,"x":%d`, e.unknown)
			}
			parts = append(parts, "{"+e.content+"}")
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	wrong := 0
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		content := func() string { return fmt.Sprintf(`"n":"n%d","l":["p%d","p%d"]`, r.IntN(3), r.IntN(2), r.IntN(2)) }
		before := make([]element, 2+r.IntN(4))
		for i := range before {
			before[i] = element{content(), i + 1}
		}
		after := slices.Clone(before)
		for range r.IntN(3) {
			switch i := r.IntN(len(after)); r.IntN(3) {
			case 0:
				after[i].content = content() + `,"up":true`
			case 1:
				after[i] = element{content() + `,"new":true`, 0}
			case 2:
				r.Shuffle(len(after), func(i, j int) { after[i], after[j] = after[j], after[i] })
			}
		}
		after = after[r.IntN(2):]
		if encode(after, false) == encode(before, false) {
			continue
		}
		want := ""
		for _, e := range after {
			want += fmt.Sprint(e.unknown)
		}
		for _, merge := range []mergeFunc{preserve.Merge, preserve.Rewrite} {
			var guessed bool
			typ := preserve.Type{ReadsBack: acceptAll, Reorders: seed%2 == 0, Guessed: &guessed}
			merged, err := merge(parse(t, encode(before, true)), parse(t, encode(before, false)), parse(t, encode(after, false)), typ)
			if unknownFields(merged) != want {
				wrong++
			}
			if err != nil || unknownFields(merged) != want && !guessed {
				t.Fatalf("seed %d: %v became %v without a report, want %v; error %v", seed, before, merged, after, err)
			}
		}
	}
	if wrong == 0 {
		t.Error("no edit has defeated the pairing, so the test shows nothing")
	}
}
