package nemesis

import "errors"

// ReplacementName is the name of Replacement.
const ReplacementName = "replacement"

// Replacement removes a node from the cluster, also the leader, and lets one with its name
// and an empty folder join in its place. Make one with NewReplacement.
type Replacement struct {
	brief
	members Members
	// begun are the nodes that were to be removed, and may be at any time.
	begun map[string]bool
}

// NewReplacement returns the nemesis.
func NewReplacement(members Members) *Replacement {
	return &Replacement{members: members, begun: map[string]bool{}}
}

// Name returns ReplacementName.
func (r *Replacement) Name() string { return ReplacementName }

// Kind returns Node.
func (r *Replacement) Kind() Kind { return Node }

// Available returns nil where nodes can join.
func (r *Replacement) Available() error { return r.members.CanJoin() }

// Start removes the node. If that fails it is tried again later.
func (r *Replacement) Start(target Target) (string, error) {
	r.begun[target.Node] = true
	if err := r.members.Dismiss(target.Node); err != nil {
		return "", err
	}
	return effectIf(r.members.Remove(target.Node) != nil, "removal pending"), nil
}

// Stop lets the new node join, if the old one is removed: a member that lost its folder
// would do harm.
func (r *Replacement) Stop(target Target) (string, error) {
	if r.members.Remove(target.Node) != nil {
		return "", nil
	}
	if err := r.join(target.Node); err != nil {
		return "", err
	}
	promoteAll(r.members, changeTimeout)
	return "replaced", nil
}

func (r *Replacement) join(id string) error {
	delete(r.begun, id)
	return r.members.Join(id)
}

// Heal starts every node that is not running.
func (r *Replacement) Heal() error { return onAll(r.members, r.members.Start) }

// Complete replaces those that are to be, and gives every node a vote.
func (r *Replacement) Complete() error {
	promoteAll(r.members, completeTimeout)
	var problems []error
	for _, id := range r.members.IDs() {
		if r.begun[id] && insist(completeTimeout, func() error { return r.members.Remove(id) }) {
			problems = append(problems, r.join(id))
		}
	}
	promoteAll(r.members, completeTimeout)
	return errors.Join(problems...)
}
