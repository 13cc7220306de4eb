package nemesis

import (
	"slices"
	"time"
)

// Members is what changes of the members are made of. The first four say what is to be
// so. They may be repeated, and what ends with an error may yet come: the cluster may
// have no majority just then.
type Members interface {
	Nodes
	// Lead makes a node the leader.
	Lead(id string) error
	// Promote gives a node a vote, Demote takes it away.
	Promote(id string) error
	Demote(id string) error
	// Remove ends the membership of a node, which ends by itself then.
	Remove(id string) error
	// CanJoin returns nil, or why no node can become a member, or be found elsewhere.
	CanJoin() error
	// Dismiss says that a node is to be removed, and may end by itself until Join. That
	// starts it with an empty folder, to become a member without a vote.
	Dismiss(id string) error
	Join(id string) error
	// Spares returns the ids of nodes that are not among those of IDs: they are no members,
	// and do not run, until they join.
	Spares() []string
	// Add makes a node that is to be found at an address a member without a vote, whether it
	// runs or not.
	Add(id, address string) error
	// Move gives a node another address from its next start on. The others are told of it
	// only when they are started, too.
	Move(id string) error
}

// OfMembers returns every nemesis that changes the members, or who of them leads.
func OfMembers(members Members) []Nemesis {
	return []Nemesis{
		NewTransfers(members), NewDemotion(members), NewReplacement(members),
		NewGrowth(members), NewNoShows(members), NewMove(members), NewMoveAll(members),
	}
}

// Completer is a nemesis that may have begun what only a cluster with a majority can end.
type Completer interface {
	// Complete ends it. No fault of its kind lasts then.
	Complete() error
}

// ChangesMembers reports whether a fault of this name changes who has a vote.
func ChangesMembers(name string) bool {
	return slices.Contains([]string{DemotionName, ReplacementName, GrowthName, NoShowsName}, name)
}

const (
	// changeTimeout is how long a change is tried among other faults, and completeTimeout
	// how long when it has to be made.
	changeTimeout, completeTimeout = 2 * time.Second, 20 * time.Second
	// changeAgain is the pause after a change was refused.
	changeAgain = 50 * time.Millisecond
)

// insist repeats a change until it is made, and reports whether it was in time. What a
// sound cluster does not do is seen by whoever looks at its members then.
func insist(timeout time.Duration, change func() error) bool {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(changeAgain) {
		if change() == nil {
			return true
		}
	}
	return false
}

// promoteAll gives every node a vote, also one that did not get it back in time when a former
// fault had ended: with fewer voters the next fault could cost the majority.
func promoteAll(members Members, timeout time.Duration) {
	for _, id := range members.IDs() {
		insist(timeout, func() error { return members.Promote(id) })
	}
}
