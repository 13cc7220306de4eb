package general

import (
	"math/rand/v2"
	"net/http"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/oracle"
)

// A difference with 1.0 removes the integer 1 only from feature level 3 on, and has the same response before.
func TestWriteWhoseRulesAreUnknownIsIndeterminate(t *testing.T) {
	for level, want := range map[uint64]int{2: 1, 3: 0} {
		model := timeline{root: rootOf("e")}
		for i, c := range []oracle.Clause{clause("set", model.root, []any{int64(1), 1.0}), clause("difference", model.root, []any{1.0})} {
			w := unconditional(c)
			w.Level, w.Reply = level, Reply{Status: http.StatusOK, Body: oracle.Value{V: map[string]any{
				"revision": int64(i + 1), "else": false, "results": []any{nil},
			}}}
			if err := model.write([]Write{w}); err != nil {
				t.Fatal(err)
			}
		}
		if model.indeterminate != want {
			t.Errorf("at level %d, %d writes are indeterminate, want %d", level, model.indeterminate, want)
		}
	}
}

func TestWritesMeetEachRuleOfLevel9(t *testing.T) {
	met := map[string]bool{}
	for seed := range uint64(60) {
		g, s := newGenerator(rand.New(rand.NewPCG(seed, 9)), "e"), oracle.State{}
		g.level, g.width, g.lifetimes = protectionFrom, 0, true
		for revision := uint64(1); revision <= 100; revision++ {
			w := g.writes(s, revision-1)[0]
			now := s.Apply(w.Transaction, revision)
			w.BelowLevel9 = true
			switch earlier := s.Apply(w.Transaction, revision); {
			case earlier.Code != "":
			case now.Code == oracle.WrongKind && !w.HasElse:
				met[w.Then[len(w.Then)-1].Kind] = true
			case now.Code == "" && !(&timeline{root: g.root}).sameEffect(now, earlier):
				met["skipped on leave"] = true
			}
			s = now.State
		}
	}
	for _, rule := range []string{"put", "expire", "keep-while", "on-leave", "skipped on leave"} {
		if !met[rule] {
			t.Errorf("no write meets the rule for %q", rule)
		}
	}
}
