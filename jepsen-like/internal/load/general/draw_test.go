package general

import (
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/oracle"
)

func TestNewOperationsAreDrawnOnlyFromLevel3On(t *testing.T) {
	for _, level := range []uint64{0, 2, 3} {
		drawn := map[string]bool{}
		for seed := range uint64(20) {
			g := newGenerator(rand.New(rand.NewPCG(seed, 0)), "e")
			g.level, g.width = level, 0
			s := oracle.State{}.Apply(unconditional(clause("set", g.data(), g.initial())).Transaction, 1).State
			for range 30 {
				for _, w := range g.writes(s, 1) {
					m, isNew := g.writeRequest(w), false
					body, _ := oracle.Parse(m.Body) // a remove has no body
					for _, form := range []string{`"put":`, `"remove-at":`, "merge=false"} {
						if strings.Contains(oracle.Text(body)+m.Query.Encode(), form) {
							drawn[form], isNew = true, true
						}
					}
					if w.needsLevel3() != isNew {
						t.Errorf("needsLevel3 is %v for %s?%s", !isNew, m.Body, m.Query.Encode())
					}
				}
			}
		}
		if want := map[uint64]int{3: 3}[level]; len(drawn) != want {
			t.Errorf("level %d: drew %v, want %d new forms", level, drawn, want)
		}
	}
}

func TestQueriesBelowLevel3HaveOneResultInBothReleases(t *testing.T) {
	for _, level := range []uint64{2, 3} {
		differing := 0
		for seed := range uint64(300) {
			g := newGenerator(rand.New(rand.NewPCG(seed, 0)), "e")
			g.level, g.width, g.links = level, 0, true
			g.leaves = []any{int64(0), 0.0, "YQ==", oracle.Bytes("a")}
			s := oracle.State{}.Apply(unconditional(clause("set", g.data(), g.initial())).Transaction, 1).State
			for range 20 {
				q := g.query(s)
				result, exists := s.Eval(q)
				matches := oracle.Clause{Kind: "matches", Path: q.Path, Shape: q.Shape, Value: oracle.Value{V: result}}
				if exists && s.Apply(oracle.Transaction{If: []oracle.Clause{matches}, BelowLevel3: true}, 2).Code != "" {
					differing++
				}
			}
		}
		if (differing > 0) != (level == 3) {
			t.Errorf("level %d: %d queries have another result by the earlier rules", level, differing)
		}
	}
}
