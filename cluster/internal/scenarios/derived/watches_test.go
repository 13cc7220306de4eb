package derived

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// viewState is the state of a view that copies its result.
type viewState struct {
	// byPath has the parts of the result by Delta.Path, and parts as the result itself has them.
	byPath, parts facts
	value         string
	calls         int
	err           error
}

func (s shape) reduce(state viewState, e cluster.Event) viewState {
	next := viewState{byPath: facts{}, parts: facts{}, value: describe(e.Value, e.Exists), calls: state.calls + 1}
	maps.Copy(next.byPath, state.byPath)
	maps.Copy(next.parts, state.parts)
	changes := e.Changes()
	next.err = cmp.Or(state.err, next.byPath.apply(s.withKeys(), changes), next.parts.apply(s, changes))
	for _, d := range changes {
		if len(d.Path) <= len(root) && (isContainer(d.Old) || isContainer(d.New)) {
			next.err = fmt.Errorf("the reducer got %v as one change, from %s to %s", d.Path, describe(d.Old, d.Was), describe(d.New, d.Is))
		}
	}
	return next
}

// views adds a view that is read after each step, and one that is read after some.
func (s site) views(shape shape) {
	s.view("view of "+shape.name, shape, cluster.NewView(s.node, shape.query, shape.reduce), true)
	s.view("change view of "+shape.name, shape, cluster.NewChangeView(s.node, shape.query, shape.reduce), false)
}

func (s site) view(name string, shape shape, view *cluster.View[viewState], eager bool) {
	s.t.Cleanup(view.Close)
	calls := 0
	s.add(name).check = func(t *tree.Tree) error {
		if !eager && t.Root().Len() > 0 && s.random.IntN(2) == 0 {
			return nil
		}
		state, _ := view.Get()
		err := cmp.Or(state.err, equalMaps(state.parts, shape.factsOf(shape.query.Eval(t))))
		// Other items can give an equal list, and the reducer only runs when the result changes.
		if !shape.list || state.calls > calls {
			err = cmp.Or(err, equalMaps(state.byPath, shape.withKeys().factsOf(shape.keyed.Eval(t))))
		}
		if calls = state.calls; eager {
			err = cmp.Or(err, equal(state.value, describe(shape.query.Eval(t))))
		}
		return err
	}
}

// replica is what a consumer of Node.Watch maintains, in each way that an event offers.
type replica struct {
	shape    shape
	value    string
	parts    facts
	children map[string]string
}

func (r *replica) apply(e cluster.Event) error {
	current, previous := e.Results()
	r.value = describe(e.Value, e.Exists)
	if previous == nil {
		r.parts, r.children = r.shape.factsOf(current.Value()), map[string]string{}
	}
	return cmp.Or(r.parts.apply(r.shape, e.Changes()), r.shape.applyChildren(r.children, e.Children()))
}

func (r *replica) check(t *tree.Tree) error {
	want, exists := r.shape.query.Eval(t)
	return cmp.Or(equal(r.value, describe(want, exists)), equalMaps(r.parts, r.shape.factsOf(want, exists)),
		equalMaps(r.children, childrenOf(want, exists)))
}

// modes are the options with which each kind of watch runs.
var modes = map[string][]cluster.WatchOption{"latest": nil, "every change": {cluster.EveryChange()}}

// watches adds watches that stay open, and watches that resume for each verification.
func (s site) watches(shape shape) {
	for mode, options := range modes {
		o, open := s.add(fmt.Sprintf("watch of %s, %s", shape.name, mode)), &replica{shape: shape}
		o.check = open.check
		s.watchers.Go(func() {
			for event, err := range s.node.Watch(s.watching, shape.query, options...) {
				if err != nil {
					o.fail(s.watching, err)
					return
				}
				o.update(func() error { return open.apply(event) })
			}
		})

		resumed, resume := &replica{shape: shape}, options
		s.add(fmt.Sprintf("resumed watch of %s, %s", shape.name, mode)).check = func(t *tree.Tree) error {
			for event, err := range s.node.Watch(s.watching, shape.query, resume...) {
				if err != nil {
					return err
				}
				if event.Reset {
					s.resets++
				}
				if err := resumed.apply(event); err != nil {
					return err
				}
				if event.Synced {
					resume = append([]cluster.WatchOption{cluster.Since(event.Revision)}, options...)
					break
				}
			}
			return resumed.check(t)
		}
	}
}

func (s site) typedWatches() {
	for mode, options := range modes {
		s.entryWatch("Map.Watch, "+mode, cluster.NewMap[record](s.node, root).Watch(s.watching, options...), recordsOf)
		refWatch[map[string]record](s, "Ref.Watch of the root, "+mode, root, options)
		refWatch[record](s, "Ref.Watch of a child, "+mode, root.Child("a"), options)
	}
}

// applyEntries applies an event to a copy of a map or a group.
func applyEntries(copied map[string]record, event cluster.MapEvent[record]) error {
	if event.Whole {
		clear(copied)
	}
	for _, change := range event.Changes {
		old, was := copied[change.Key]
		if was != change.Was || was && equal(change.Old, old) != nil {
			return fmt.Errorf("the change is %+v, but the copy has %v", change, copied)
		}
		if delete(copied, change.Key); change.Is {
			copied[change.Key] = change.New
		}
	}
	return nil
}

type entryEvents = iter.Seq2[cluster.MapEvent[record], error]

func (s site) entryWatch(name string, events entryEvents, want func(*tree.Tree) map[string]record) {
	o, copied := s.add(name), map[string]record{}
	o.check = func(t *tree.Tree) error { return equal(copied, want(t)) }
	s.watchers.Go(func() {
		for event, err := range events {
			if err == nil {
				o.update(func() error { return applyEntries(copied, event) })
			} else if !errors.Is(err, cluster.ErrWrongKind) {
				o.fail(s.watching, err)
			}
		}
	})
}

func refWatch[T any](s site, name string, path tree.Path, options []cluster.WatchOption) {
	type state struct {
		value       T
		exists, bad bool
	}
	var last *state
	o := s.add(name)
	o.check = func(t *tree.Tree) error {
		item, exists := t.Get(path)
		want := state{exists: exists}
		if exists && !decodes(item.Value(), &want.value) {
			want = state{exists: true, bad: true}
		}
		return equal(last, &want)
	}
	s.watchers.Go(func() {
		for event, err := range cluster.NewRef[T](s.node, path).Watch(s.watching, options...) {
			now := state{value: event.Value, exists: event.Exists}
			if errors.Is(err, cluster.ErrWrongKind) {
				now = state{exists: event.Exists, bad: true}
			} else if err != nil {
				o.fail(s.watching, err)
				return
			}
			o.update(func() error { last = &now; return nil })
		}
	})
}
