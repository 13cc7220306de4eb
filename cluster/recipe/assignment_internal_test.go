package recipe

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fewestMoves returns how many partitions any balanced assignment must take from their owners. It tries every
// choice of the instances that get one more.
func fewestMoves(counts []int, total int) int {
	var try func(i, extra int) int
	try = func(i, extra int) int {
		if i == len(counts) {
			return extra * total // impossible unless the remainder is used up
		}
		surplus := counts[i] - total/len(counts)
		best := max(surplus, 0) + try(i+1, extra)
		if extra > 0 {
			best = min(best, max(surplus-1, 0)+try(i+1, extra-1))
		}
		return best
	}
	return try(0, total%len(counts))
}

func TestAssignmentIsBalancedMinimalAndStable(t *testing.T) {
	for seed := range uint64(tier.Pick(500, 50_000)) {
		r := rand.New(rand.NewPCG(seed, 0))
		n, owners := 1+r.IntN(9), make([]int, 1+r.IntN(50))
		for p := range owners {
			owners[p] = r.IntN(1+r.IntN(n+1)) - 1
		}
		target, moves := balance(owners, n), 0
		if counts := countOwned(target, n); slices.Max(counts)-slices.Min(counts) > 1 || slices.Contains(target, nobody) {
			t.Fatalf("seed %d: %v is not balanced", seed, target)
		}
		for p, owner := range owners {
			if owner != nobody && owner != target[p] {
				moves++
			}
		}
		if want := fewestMoves(countOwned(owners, n), len(owners)); moves != want {
			t.Fatalf("seed %d: %d moves from %v to %v, want %d", seed, moves, owners, target, want)
		}
		for _, p := range slices.Concat(r.Perm(len(owners)), r.Perm(len(owners))) {
			switch {
			case owners[p] == target[p]:
				continue
			case owners[p] == nobody:
				owners[p] = target[p]
			default:
				owners[p] = nobody
			}
			if again := balance(owners, n); !slices.Equal(again, target) {
				t.Fatalf("seed %d: at %v the target changes from %v to %v", seed, owners, target, again)
			}
		}
	}
}

// The values were computed with Python's hashlib. They must never change.
func TestPartitionOfAKeyIsFixed(t *testing.T) {
	for key, want := range map[string][3]int{
		"":            {1, 20, 1652},
		"a":           {4, 10, 2250},
		"customer-17": {5, 3, 5923},
		"customer-18": {4, 59, 8667},
		"Zürich":      {6, 53, 9653},
	} {
		if got := [3]int{partitionOf(key, 7), partitionOf(key, 64), partitionOf(key, 10000)}; got != want {
			t.Errorf("%q: got %v, want %v", key, got, want)
		}
	}
}

func TestUnclaimedMatchesALinearScan(t *testing.T) {
	for seed := range uint64(tier.Pick(100, 2000)) {
		r, edit := rand.New(rand.NewPCG(seed, 0)), tree.New().Edit()
		var want, got []string
		size := r.IntN(400)
		for i := range size {
			key := fmt.Sprintf("k%04d", i)
			claimed := r.IntN(1+int(seed%50)) > 0
			if claimed {
				_ = edit.Set(tree.Path{"taken", key}, tree.BoolValue(true))
			} else {
				want = append(want, key)
			}
			if orphan := claimed && size <= shortRun && r.IntN(4) == 0; !orphan {
				_ = edit.Set(tree.Path{"tasks", key}, tree.BoolValue(true))
			}
		}
		tasks, _ := edit.Tree().Get(tree.Path{"tasks"})
		taken, _ := edit.Tree().Get(tree.Path{"taken"})
		for i := range unclaimed(keysOf(tasks), keysOf(taken)) {
			got = append(got, childAt(tasks, i).Key())
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

func TestTakeSkipsClaimedTasksInLogarithmicTime(t *testing.T) {
	for ahead, most := range map[int]int{1000: 22, 100_000: 36} {
		reads := 0
		at := func(i int) string {
			reads++
			return fmt.Sprintf("k%06d", i)
		}
		if free := slices.Collect(unclaimed(sortedKeys{ahead + 1, at}, sortedKeys{ahead, at})); !slices.Equal(free, []int{ahead}) || reads > most {
			t.Errorf("%d tasks ahead: %v after reading %d keys", ahead, free, reads)
		}
		t.Logf("%d tasks ahead: %d keys read", ahead, reads)
	}
}

// countedTimetable counts the calls of Next.
type countedTimetable struct {
	Timetable
	calls int
}

func (c *countedTimetable) Next(t time.Time) time.Time {
	c.calls++
	return c.Timetable.Next(t)
}

func TestLatestMissedTimeTakesFewSteps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		interval := time.Duration(1 + r.Int64N(1<<r.IntN(45)))
		when := &countedTimetable{Timetable: Every(interval)}
		first := when.Next(time.Unix(1e9, 0))
		now := first.Add(time.Duration(r.Int64N(1 << r.IntN(60))))
		if got := latestTime(when, first, now); !got.Equal(now.Truncate(interval)) || when.calls > 1100 {
			t.Fatalf("every %v at %v: %v after %d calls", interval, now, got, when.calls)
		}
	}
}
