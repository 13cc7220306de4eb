package recipe

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// nobody stands for no instance in a list of owners.
const nobody = -1

// balance is the rule of the released instances, which scans all partitions. It returns the owner that each
// partition should have. owners has the current ones. Instances
// are numbered from 0 to n-1, newest first, and n is at least 1.
//
// The result has three properties:
//
//  1. The instances' counts differ by at most one.
//  2. No other such assignment takes fewer partitions from their owners.
//  3. It stays the same while the instances carry it out, in any order. Each instance can therefore
//     compute it from its own copy of the tree, and no coordinator is needed.
func balance(owners []int, n int) []int {
	counts, share, extra := countOwned(owners, n), len(owners)/n, len(owners)%n
	// The remainder goes first to instances that can keep a partition for it, and then to the
	// newest, which replace those that have left.
	room := slices.Repeat([]int{share}, n)
	for _, above := range []bool{true, false} {
		for i := 0; i < n && extra > 0; i++ {
			if counts[i] > share == above {
				room[i]++
				extra--
			}
		}
	}
	target := make([]int, len(owners))
	var moving []int
	for p, owner := range owners {
		if owner != nobody && room[owner] > 0 {
			target[p] = owner
			room[owner]--
		} else {
			moving = append(moving, p)
		}
	}
	for i := range room {
		for _, p := range moving[:room[i]] {
			target[p] = i
		}
		moving = moving[room[i]:]
	}
	return target
}

// countOwned returns the number of partitions of each of n instances.
func countOwned(owners []int, n int) []int {
	counts := make([]int, n)
	for _, owner := range owners {
		if owner != nobody {
			counts[owner]++
		}
	}
	return counts
}

// Instances of two releases carry out one assignment, so the incremental plan must equal the released rule.
func TestIncrementalPlanMatchesTheReleasedRule(t *testing.T) {
	s := &Partitions{instances: tree.Path{"instances"}, owners: tree.Path{"owners"}}
	for seed := range uint64(tier.Pick(100, 5000)) {
		r, now := rand.New(rand.NewPCG(seed, 0)), tree.New()
		count := 1 + r.IntN(40)
		o := newOwnership(s, count)
		var plan map[int]string
		for range 100 {
			edit, name, p := now.Edit(), strconv.Itoa(r.IntN(6)), r.IntN(count)
			switch r.IntN(12) {
			case 0:
				_ = edit.Set(s.instances.Child(name).Child("count"), tree.IntValue(int64(count)))
			case 1:
				_ = edit.Remove(s.instances.Child(name))
			case 2, 3, 4:
				_ = edit.Remove(s.claim(p))
			default:
				if target, ok := plan[p]; ok && r.IntN(4) > 0 {
					name = target
				}
				_ = edit.Set(s.claim(p), tree.StringValue(name))
			}
			now = edit.Tree()
			if changes := o.update(now); changes.regrouped || !follows(plan, changes.claims) {
				plan = o.plan()
			}
			if len(o.instances) == 0 {
				continue
			}
			owners := make([]int, count)
			for p := range owners {
				claim, _ := now.Get(s.claim(p))
				owners[p] = slices.IndexFunc(o.instances, func(i instance) bool { return i.name == claim.Value().Str() })
			}
			for p, want := range balance(owners, len(o.instances)) {
				got, moves := plan[p]
				if !moves {
					got = o.claims[p].owner
				}
				if got != o.instances[want].name {
					t.Fatalf("seed %d: partition %d of %v goes to %q, want %q", seed, p, owners, got, o.instances[want].name)
				}
			}
		}
	}
}
