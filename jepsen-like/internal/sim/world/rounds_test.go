package world

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestChooseFollowsTheWeightsOutsideARound(t *testing.T) {
	c, same := &Client{Random: rand.New(rand.NewPCG(1, 2))}, rand.New(rand.NewPCG(1, 2))
	for range 100 {
		if got, want := c.Choose("call", 3, 1, 2), []int{0, 0, 0, 1, 2, 2}[same.IntN(6)]; got != want {
			t.Fatalf("Choose returned %d, want %d", got, want)
		}
	}
}

func TestRoundsReachEverySubsetWithOneAndManyCallers(t *testing.T) {
	type shape struct {
		calls          [2]bool
		many, together bool
	}
	random, seen := rand.New(rand.NewPCG(1, 2)), map[shape]bool{}
	for range 1000 {
		r := drawRound(random, []string{"a", "b", "c"})
		s := shape{many: len(r.homes) == maxCallers, together: r.together}
		for range 30 {
			s.calls[(&Client{Random: random, subset: r.subset}).Choose("call", 1000, 1)] = true
		}
		if len(r.homes) == 1 || s.many && len(slices.Compact(r.homes)) == 1 {
			seen[s] = true
		}
	}
	if want := 3 * 2 * 2; len(seen) != want {
		t.Errorf("the rounds on one node have %d shapes, want %d: %+v", len(seen), want, seen)
	}
}
