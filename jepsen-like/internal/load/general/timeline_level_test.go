package general

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/oracle"
)

// Below feature level 9, a missing item drops all on-leave operations, and the removal has the same response.
func TestWriteWhoseRulesAreUnknownIsIndeterminate(t *testing.T) {
	for level, want := range map[uint64]int{protectionFrom - 1: 1, protectionFrom: 0} {
		model := timeline{root: rootOf("e")}
		at := func(key string) oracle.Path { return append(slices.Clone(model.root), key) }
		onLeave := oracle.Clause{Kind: "on-leave", Path: at("a"), Leave: []oracle.Clause{{Kind: "remove", Path: at("missing")}, clause("set", at("left"), true)}}
		for i, clauses := range [][]oracle.Clause{{clause("set", at("a"), true), onLeave}, {{Kind: "remove", Path: at("a")}}} {
			w := Write{Then: clauses}
			w.Level, w.Reply = level, Reply{Status: http.StatusOK, Body: oracle.Value{V: map[string]any{
				"revision": int64(i + 1), "else": false, "results": make([]any, len(clauses)),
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
