// Package mix restricts the calls of a workload to a subset that a seed chooses.
package mix

import (
	"hash/fnv"
	"math/rand/v2"
	"slices"
)

// Subset is a seed that restricts each named choice of a workload to some of its alternatives. The zero value restricts nothing.
type Subset uint64

// Choose returns the index of a random alternative. The zero Subset chooses in proportion to the weights. Any other
// ignores them, and always allows the same alternatives for the same choice. At least half of all subsets allow only one.
func (s Subset) Choose(random *rand.Rand, choice string, weights ...int) int {
	if s != 0 {
		allowed := s.allowed(choice, len(weights))
		return allowed[random.IntN(len(allowed))]
	}
	total := 0
	for _, weight := range weights {
		total += weight
	}
	i := 0
	for draw := random.IntN(total); draw >= weights[i]; i++ {
		draw -= weights[i]
	}
	return i
}

// Pick is Choose for n alternatives of equal weight.
func (s Subset) Pick(random *rand.Rand, choice string, n int) int {
	return s.Choose(random, choice, slices.Repeat([]int{1}, n)...)
}

func (s Subset) allowed(choice string, n int) []int {
	hash := fnv.New64a()
	hash.Write([]byte(choice))
	random := rand.New(rand.NewPCG(uint64(s), hash.Sum64()))
	return random.Perm(n)[:1+random.IntN(2)*random.IntN(n)]
}
