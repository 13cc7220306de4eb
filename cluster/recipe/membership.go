package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"example.com/gstate/cluster"
	leasing "example.com/gstate/internal/lease"
	"example.com/gstate/tree"
)

// Membership is this instance's registration in a [Members] registry. A goroutine
// refreshes it, and recreates it if it expired during a disconnection, until
// [Membership.Leave] is called, another instance joins with the same name, or the
// node stops. It is safe for concurrent use.
type Membership struct {
	registry *Members
	path     tree.Path
	// owner is a random ID that distinguishes this entry from others with the same name.
	owner string
	// data holds the current data. Receiving from it locks the entry for writing.
	data   chan tree.Value
	ctx    context.Context
	cancel context.CancelCauseFunc
	// refreshDone is closed when the refresh goroutine has exited.
	refreshDone chan struct{}
}

// Join registers this instance under name, with data such as its address. It blocks
// until the registration is committed or ctx is done, and keeps trying while the
// cluster has no leader. ctx does not limit how long the registration lasts.
//
// Join replaces any entry with the same name, such as one left by a previous run.
// If that entry's owner is still running, its [Membership.Context] is canceled with
// the cause [ErrReplaced] at its next refresh.
func (m *Members) Join(ctx context.Context, name string, data any) (*Membership, error) {
	path := m.path.Child(name)
	value, err := tree.ValueOf(data)
	if err == nil {
		err = path.Validate()
	}
	if err != nil {
		return nil, wrap("join", path, err)
	}
	s := &Membership{
		registry: m, path: path, owner: rand.Text(),
		data: make(chan tree.Value, 1), refreshDone: make(chan struct{}),
	}
	ops := append([]cluster.Op{cluster.Delete(path)}, s.entry(value)...)
	sent := time.Now()
	_, err = m.node.Apply(ctx, ops...)
	for shouldRetry(ctx, m.ttl, &err) {
		sent = time.Now()
		_, err = m.node.Apply(ctx, ops...)
	}
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		withdrawUnknown(m.node, path, m.ttl, unknown.ID)
	}
	if err != nil {
		return nil, wrap("join", path, err)
	}
	s.data <- value
	s.ctx, s.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go s.refreshLoop(sent)
	return s, nil
}

// entry returns the operations that create the entry.
func (s *Membership) entry(data tree.Value) []cluster.Op {
	ops := leased(s.path, map[string]any{"owner": s.owner, "data": data}, s.registry.ttl)
	return append(ops, cluster.DeleteWhenEmpty(s.registry.path), cluster.Consume(s.registry.recipe))
}

// own returns the condition that the entry exists and belongs to this registration.
func (s *Membership) own() cluster.Condition {
	return cluster.Equals(s.path.Child("owner"), s.owner)
}

// Context returns a context that is canceled when the registration is no longer
// refreshed: after [Membership.Leave], or with the cause [ErrReplaced] or
// [cluster.ErrClosed]. A temporary disconnection does not cancel it.
func (s *Membership) Context() context.Context { return s.ctx }

// Update replaces the registration's data, and recreates the entry if it has
// expired. It blocks until the write is committed or ctx is done. It returns
// [ErrReplaced] if another instance has taken over the name. If the write fails for
// another reason, the next background refresh stores the new data.
func (s *Membership) Update(ctx context.Context, data any) error {
	value, err := tree.ValueOf(data)
	if err != nil {
		return wrap("update", s.path, err)
	}
	return wrap("update", s.path, s.write(ctx, &value))
}

// write refreshes the entry, and replaces its data unless data is nil. Rewriting the same data does not
// count as a change.
func (s *Membership) write(ctx context.Context, data *tree.Value) error {
	var last tree.Value
	select {
	case last = <-s.data:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { s.data <- last }()
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	if data != nil {
		last = *data
	}
	_, err := s.registry.node.Apply(ctx, cluster.Replace(s.path.Child("data"), last),
		cluster.Expire(s.path, s.registry.ttl).If(s.own()), cluster.Consume(optional(s.registry.recipe)))
	if errors.Is(err, cluster.ErrNotFound) {
		_, err = s.registry.node.Apply(ctx, s.entry(last)...)
	}
	if errors.Is(err, cluster.ErrConflict) || errors.Is(err, cluster.ErrExists) {
		err = fmt.Errorf("%w: %w", ErrReplaced, err)
		s.cancel(err)
	}
	return err
}

// refreshLoop refreshes the entry until Leave is called, the entry is replaced, or the node is closed.
func (s *Membership) refreshLoop(sent time.Time) {
	defer close(s.refreshDone)
	leasing.Keep(s.ctx, s.registry.node.Done(), s.registry.ttl, sent, func(ctx context.Context) error { return s.write(ctx, nil) })
	s.cancel(cluster.ErrClosed) // an earlier cause stays
}

// Leave stops refreshing the registration and deletes it, unless another instance
// has taken over the name. It waits as [Held.Unlock] does, also if ctx is
// canceled. If it fails, the entry expires with its lease. Leave is idempotent.
func (s *Membership) Leave(ctx context.Context) error {
	s.cancel(nil)
	<-s.refreshDone
	ctx, cancel := releaseContext(ctx, releaseGrace)
	defer cancel()
	_, err := s.registry.node.Apply(ctx, cluster.Remove(s.path).If(s.own()))
	if rejected(err) {
		return nil
	}
	return wrap("leave", s.path, err)
}

// Members is a service registry. Each instance registers itself with
// [Members.Join], and its entry expires about one TTL after its last refresh. The
// registry is unrelated to the Raft membership. It is safe for concurrent use.
type Members struct {
	recipe cluster.Recipe
	node   Node
	path   tree.Path
	ttl    time.Duration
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
	return &Members{node: node, recipe: declaration(path, KindMembers, cluster.ClassLive, acceptsMembers), path: slices.Clone(path), ttl: ttl}, nil
}

// acceptsMembers implements cluster.Recipe.Accepts.
func acceptsMembers(e cluster.Existing) bool {
	data := func(child tree.Item) bool { return !isNested(e, child) }
	return e.Item.Kind() == tree.Object &&
		(e.Declared || anyOfFirst(e.Item, isRegistration) || !anyOfFirst(e.Item, data) && storedKind(e.Item) == "")
}

func isRegistration(entry tree.Item) bool {
	owner, _ := entry.Child("owner")
	return isRandomKey(owner.Value().Str()) && withField("data")(entry)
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
	return registeredIn(item.Value()), nil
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
			if !yield(registeredIn(event.Value), nil) {
				return
			}
		}
	}
}

// registeredIn is like membersOf, but omits nested recipes.
func registeredIn(directory tree.Value) []Member {
	return slices.DeleteFunc(membersOf(directory), func(m Member) bool {
		entry, _ := directory.Get(m.Name)
		_, hasData := entry.Get("data")
		_, hasOwner := entry.Get("owner")
		return entry.Len() > 0 && !hasData && !hasOwner
	})
}

func membersOf(directory tree.Value) []Member {
	members := make([]Member, 0, directory.Len())
	for name, entry := range directory.Members() {
		data, _ := entry.Get("data")
		members = append(members, Member{Name: name, Data: data})
	}
	return members
}
