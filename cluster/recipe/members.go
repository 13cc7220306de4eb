package recipe

import (
	"context"
	"iter"
	"slices"
	"time"

	"example.com/gstate/tree"
)

// Members is a service registry. Each instance registers itself with
// [Members.Join], and its entry expires about one TTL after its last refresh. The
// registry is unrelated to the Raft membership. It is safe for concurrent use.
type Members struct {
	node Node
	path tree.Path
	ttl  time.Duration
}

// Member is one entry of a [Members] registry.
type Member struct {
	// Name is the name that was passed to [Members.Join].
	Name string
	// Data is the value last passed to [Members.Join] or [Membership.Update].
	Data tree.Value
}

// NewMembers returns the registry stored at path, which must not be used for
// anything else. An instance that crashes stays listed for about ttl; zero means
// [DefaultTTL].
//
// NewMembers does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or ttl is below [MinTTL].
func NewMembers(node Node, path tree.Path, ttl time.Duration) (*Members, error) {
	ttl, err := validateLeased(node, path, ttl)
	if err != nil {
		return nil, wrap("new members", path, err)
	}
	return &Members{node: node, path: slices.Clone(path), ttl: ttl}, nil
}

// List returns the registered instances, sorted by name. It performs a linearizable
// read, and blocks until that read completes or ctx is done. A crashed instance is
// listed until its lease expires.
func (m *Members) List(ctx context.Context) ([]Member, error) {
	now, err := m.node.Read(ctx)
	if err != nil {
		return nil, wrap("list", m.path, err)
	}
	item, _ := now.Get(m.path)
	return membersOf(item.Value()), nil
}

// Watch yields the registered instances according to the local node, sorted by
// name, then blocks and yields again whenever the list or an instance's data
// changes. When ctx is done or the node stops, it yields an error and ends.
func (m *Members) Watch(ctx context.Context) iter.Seq2[[]Member, error] {
	return func(yield func([]Member, error) bool) {
		for event, err := range m.node.Watch(ctx, tree.Subtree(m.path)) {
			if err != nil {
				yield(nil, wrap("watch", m.path, err))
				return
			}
			if !yield(membersOf(event.Value), nil) {
				return
			}
		}
	}
}

func membersOf(directory tree.Value) []Member {
	members := make([]Member, 0, directory.Len())
	for name, entry := range directory.Members() {
		data, _ := entry.Get("data")
		members = append(members, Member{Name: name, Data: data})
	}
	return members
}
