package harness

import (
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/load/mix"
)

func TestRoundsAlternateWithTheFullMix(t *testing.T) {
	for _, c := range []struct {
		seed         uint64
		rounds, calm bool
		want         int
	}{{4, false, true, 0}, {1, true, false, 0}, {1, true, true, 5}, {4, true, false, 5}} {
		seen := map[mix.Subset]bool{}
		for at := time.Duration(0); at < 10*roundTime; at += roundTime / 3 {
			seen[Config{Seed: c.seed, Rounds: c.rounds}.subset(at, c.calm)] = true
		}
		if !seen[0] || len(seen)-1 != c.want {
			t.Errorf("%+v: the subsets are %v, want the full mix and %d others", c, seen, c.want)
		}
	}
}
