package recipe

import (
	"cmp"
	"slices"
	"strconv"

	"example.com/gstate/tree"
)

// nobody stands for no instance in a list of owners.
const nobody = -1

// balance returns the owner that each partition should have. owners has the current ones. Instances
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

// ownership is the state of a Partitions recipe in one tree.
type ownership struct {
	// instances has the entries of the instances, newest first.
	instances []tree.Item
	// claims has the item that records the owner of each partition, or the zero Item. owners has
	// that owner's position in instances. It is nobody for a claim whose deletion is pending.
	claims []tree.Item
	owners []int
}

// ownershipIn reads the instances that use the given count, and their claims. Only a restore can bring
// back an instance with another count.
func (s *Partitions) ownershipIn(t *tree.Tree, count int) ownership {
	o := ownership{claims: make([]tree.Item, count), owners: slices.Repeat([]int{nobody}, count)}
	instances, _ := t.Get(s.instances)
	for _, entry := range instances.Children() {
		if countOf(entry) == count {
			o.instances = append(o.instances, entry)
		}
	}
	slices.SortStableFunc(o.instances, func(a, b tree.Item) int { return cmp.Compare(b.Created(), a.Created()) })
	positions := make(map[string]int, len(o.instances))
	for i, entry := range o.instances {
		positions[entry.Key()] = i
	}
	claims, _ := t.Get(s.owners)
	for key, claim := range claims.Children() {
		if p, err := strconv.Atoi(key); err == nil && p >= 0 && p < count {
			o.claims[p] = claim
			if owner, ok := positions[claim.Value().Str()]; ok {
				o.owners[p] = owner
			}
		}
	}
	return o
}

// countOf returns the count that an instance has registered with.
func countOf(entry tree.Item) int {
	count, _ := entry.Child("count")
	return int(min(max(count.Value().Int(), 0), MaxPartitions))
}
