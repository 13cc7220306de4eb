package recipe

import (
	"cmp"
	"slices"
	"strconv"

	"example.com/gstate/tree"
)

// These owners are not valid names of instances.
const (
	// unclaimedOwner is the owner of a partition that has no claim.
	unclaimedOwner = ""
	// foreignOwner is the owner of a partition whose claim does not hold a name.
	foreignOwner = "\xff"
)

// ownership is an index of the items of a Partitions recipe. It follows the tree in time proportional to
// the changes, so the cost of moving a partition does not depend on the number of partitions.
type ownership struct {
	recipe *Partitions
	// instanceItems and claimTree have the items that the index reflects.
	instanceItems tree.Item
	claimTree     *tree.Tree

	// instances lists, newest first, the instances that use this count and are not leaving. Only a restore can
	// bring back an instance with another count.
	instances []instance
	byName    map[string]instance
	// claims has the claim of each partition. owned has the partitions of each owner, in ascending order. An owner
	// is not among the instances if it is leaving, or if the deletion of its claims is pending.
	claims []partitionClaim
	owned  map[string][]int
}

// instance is the entry of one instance.
type instance struct {
	name    string
	created uint64
	// request is the revision of the instance's last request for partitions, or else of its join.
	request uint64
	// arrival is zero for an instance that does not request its partitions; see partitionsRun.request.
	arrival arrival
}

// partitionClaim is the item that records the owner of a partition.
type partitionClaim struct {
	owner   string
	created uint64
}

// ownershipChanges is the difference between two states of an ownership.
type ownershipChanges struct {
	claims []claimChange
	// regrouped reports that an instance has joined or left, and departed that one has left.
	regrouped, departed bool
	// requests names the instances that have requested their partitions.
	requests []string
}

// claimChange describes a claim that was created, deleted or replaced.
type claimChange struct {
	partition int
	from, to  string
}

// newOwnership returns the index of an empty tree.
func newOwnership(s *Partitions, count int) *ownership {
	free := make([]int, count)
	for p := range free {
		free[p] = p
	}
	return &ownership{recipe: s, claimTree: tree.New(), claims: make([]partitionClaim, count), owned: map[string][]int{unclaimedOwner: free}}
}

// update makes the index reflect t.
func (o *ownership) update(t *tree.Tree) (changes ownershipChanges) {
	if items, _ := t.Get(o.recipe.instances); items != o.instanceItems {
		o.instanceItems = items
		changes = o.readInstances()
	}
	before, depth := o.claimTree, len(o.recipe.owners)
	o.claimTree = tree.Internals.Extract(t, t.Revision(), o.recipe.owners) // t must not stay in memory
	for change := range tree.DiffAt(before, o.claimTree, o.recipe.owners) {
		if len(change.Path) != depth+1 {
			continue
		}
		if p, ok := partitionAt(change.Path[depth], len(o.claims)); ok {
			changes.claims = o.readClaim(p, change.New, changes.claims)
		}
	}
	return changes
}

func (o *ownership) readInstances() (changes ownershipChanges) {
	before, stayed := o.byName, 0
	o.instances, o.byName = nil, make(map[string]instance, len(before))
	for name, entry := range o.instanceItems.Children() {
		if _, leaving := entry.Child("leaving"); leaving || countOf(entry) != len(o.claims) {
			continue
		}
		owner, _ := entry.Child("owner")
		i := instance{name: name, created: entry.Created(), request: owner.Modified()}
		old := before[name]
		if old.created == i.created {
			stayed++
		}
		if old.created == i.created && old.request == i.request {
			i.arrival = old.arrival
		} else {
			i.arrival = arrivalOf(entry)
		}
		if i.request > max(old.request, i.created) && before != nil {
			changes.requests = append(changes.requests, name)
		}
		o.instances, o.byName[name] = append(o.instances, i), i
	}
	slices.SortStableFunc(o.instances, func(a, b instance) int { return cmp.Compare(b.created, a.created) })
	changes.departed = stayed < len(before)
	changes.regrouped = changes.departed || stayed < len(o.instances)
	return changes
}

// readClaim updates the claim of partition p, and appends any change to changes.
func (o *ownership) readClaim(p int, item tree.Item, changes []claimChange) []claimChange {
	var claim partitionClaim
	if item.Exists() {
		claim = partitionClaim{cmp.Or(item.Value().Str(), foreignOwner), item.Created()}
	}
	old := o.claims[p]
	if claim == old {
		return changes
	}
	o.claims[p] = claim
	i, _ := slices.BinarySearch(o.owned[old.owner], p)
	if o.owned[old.owner] = slices.Delete(o.owned[old.owner], i, i+1); len(o.owned[old.owner]) == 0 {
		delete(o.owned, old.owner)
	}
	i, _ = slices.BinarySearch(o.owned[claim.owner], p)
	o.owned[claim.owner] = slices.Insert(o.owned[claim.owner], i, p)
	return append(changes, claimChange{p, old.owner, claim.owner})
}

// shares returns how many of the instances own partitions, how many partitions they own together, and the
// most that one owns.
func (o *ownership) shares() (owners, total, most int) {
	for _, i := range o.instances {
		if n := len(o.owned[i.name]); n > 0 {
			owners, total, most = owners+1, total+n, max(most, n)
		}
	}
	return owners, total, most
}

// plan returns the next owner of each partition that has to move. Its time depends on the number of instances
// and of those partitions only. Every release must compute the same plan. The result has three properties:
//
//  1. Afterwards the instances' counts differ by at most one.
//  2. No other such plan takes fewer partitions from their owners.
//  3. It stays the same while the instances carry it out, in any order. Each instance can therefore
//     compute it from its own copy of the tree, and no coordinator is needed.
func (o *ownership) plan() map[int]string {
	n := len(o.instances)
	if n == 0 {
		return nil
	}
	// The remainder goes first to instances that can keep a partition for it, and then to the
	// newest, which replace those that have left.
	share, extra := len(o.claims)/n, len(o.claims)%n
	room := slices.Repeat([]int{share}, n)
	for _, above := range []bool{true, false} {
		for i := 0; i < n && extra > 0; i++ {
			if len(o.owned[o.instances[i].name]) > share == above {
				room[i]++
				extra--
			}
		}
	}
	var moving []int
	for owner, partitions := range o.owned {
		if _, running := o.byName[owner]; !running {
			moving = append(moving, partitions...)
		}
	}
	for i, instance := range o.instances {
		owned := o.owned[instance.name]
		kept := min(len(owned), room[i])
		moving = append(moving, owned[kept:]...)
		room[i] -= kept
	}
	slices.Sort(moving)
	plan := make(map[int]string, len(moving))
	for i, instance := range o.instances {
		for _, p := range moving[:room[i]] {
			plan[p] = instance.name
		}
		moving = moving[room[i]:]
	}
	return plan
}

// follows reports whether the changes only carry out the plan, which then remains valid.
func follows(plan map[int]string, changes []claimChange) bool {
	return !slices.ContainsFunc(changes, func(c claimChange) bool {
		target, moves := plan[c.partition]
		return c.from != c.to && (!moves || c.from == target || c.to != target && c.to != unclaimedOwner)
	})
}

// partitionAt returns the partition whose claim has the given key.
func partitionAt(key string, count int) (p int, ok bool) {
	p, err := strconv.Atoi(key)
	return p, err == nil && p >= 0 && p < count && key == strconv.Itoa(p)
}

// countOf returns the count that an instance has registered with.
func countOf(entry tree.Item) int {
	count, _ := entry.Child("count")
	return int(min(max(count.Value().Int(), 0), MaxPartitions))
}
