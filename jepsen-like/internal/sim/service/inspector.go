package service

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/general"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// inspector compares the Go API's queries, indexes, views, typed maps, diffs and value
// conversions with the model of the general workload.
type inspector struct {
	fleet       *world.Fleet
	inspections int
	// node has the view and the indexes, which detach removes.
	node   *cluster.Node
	view   *cluster.View[viewState]
	viewed oracle.Query
	detach []func()
	// tree and state are those of the previous inspection.
	tree  *tree.Tree
	state oracle.State
}

type viewState struct {
	value  tree.Value
	exists bool
	// repeated says that an event did not change the result.
	started, repeated bool
}

// InspectedFleet is a fleet that lets the general workload inspect its nodes through the Go API.
type InspectedFleet struct{ *world.Fleet }

// NewInspector returns the inspector of one episode.
func (f InspectedFleet) NewInspector() general.Inspector {
	return &inspector{fleet: f.Fleet, tree: tree.New()}
}

func (i *inspector) Close() {
	for _, detach := range i.detach {
		detach()
	}
	i.node, i.detach = nil, nil
}

func (i *inspector) Inspect(in general.Inspection) error {
	node := i.fleet.Node(in.Node)
	if node == nil || node.Err() != nil || node.Tree().Revision() < in.Revision {
		return nil
	}
	if _, err := node.ReadLocal(); err != nil {
		return nil // views and watches would wait until the node has caught up
	}
	if node != i.node {
		if err := i.attach(node, in); err != nil {
			return err
		}
	}
	now := node.Tree()
	problems := []error{i.checkView(in), i.checkDiff(now, in), i.checkMap(in), checkItem(now, in)}
	for _, q := range in.Queries {
		problems = append(problems, checkQuery(node, in.State, q))
	}
	// These two cost time for the whole tree.
	if i.inspections++; i.inspections%3 == 0 {
		problems = append(problems, i.checkRestore(now, in), i.checkBackup(in))
	}
	problems = append(problems, i.checkPast(in))
	i.tree, i.state = now, in.State
	return cmp.Or(problems...)
}

func (i *inspector) attach(node *cluster.Node, in general.Inspection) error {
	i.Close()
	i.node, i.viewed = node, in.Queries[len(in.Queries)-1]
	query, err := buildQuery(i.viewed)
	if err != nil {
		return err
	}
	i.view = cluster.NewView(node, query, func(s viewState, e cluster.Event) viewState {
		return viewState{e.Value, e.Exists, true, s.repeated || s.started && s.exists == e.Exists && s.value.Equal(e.Value)}
	})
	i.detach = append(i.detach, i.view.Close)
	for _, field := range []string{"a", ""} {
		remove, err := node.AddIndex(tree.Path(in.Data), field)
		if err != nil {
			return err
		}
		i.detach = append(i.detach, remove)
	}
	return nil
}

// sameResult compares what the library returned with a result of the model.
func sameResult(what string, got tree.Value, exists bool, s oracle.State, q oracle.Query) error {
	if want, wanted := s.Eval(q); exists != wanted || got.String() != oracle.Text(want) {
		return fmt.Errorf("%s is %.400v (exists: %v), want %.400s (exists: %v)", what, got, exists, oracle.Text(want), wanted)
	}
	return nil
}

func (i *inspector) checkView(in general.Inspection) error {
	got, revision := i.view.Get()
	if got.repeated || revision < in.Revision {
		return fmt.Errorf("a view is at revision %d, want at least %d; it repeated a result: %v", revision, in.Revision, got.repeated)
	}
	return sameResult("a view", got.value, got.exists, in.State, i.viewed)
}

// checkQuery evaluates a query with the node's indexes, and converts it to its other forms.
func checkQuery(node *cluster.Node, s oracle.State, q oracle.Query) error {
	query, err := buildQuery(q)
	if err != nil {
		return err
	}
	fromJSON, jsonErr := tree.ParseQuery([]byte(query.String()))
	fromText, textErr := tree.ParseQueryText(query.Text())
	if err := errors.Join(jsonErr, textErr); err != nil || fromJSON.String() != query.String() || fromText.String() != query.String() {
		return fmt.Errorf("the query %v reads back as %v, and from %q as %v (error: %v)", query, fromJSON, query.Text(), fromText, err)
	}
	if reads := tree.Internals.QueryReads(query, node.Tree(), tree.MaxAfreshWork); len(reads) == 0 || !reads[0].Equal(tree.Path(q.Path)) {
		return fmt.Errorf("the query %v reads %v", query, reads)
	}
	got, exists := node.Eval(query)
	return sameResult(fmt.Sprint("the result of ", query), got, exists, s, q)
}

// checkItem compares the size of the subtree, and converts its value to Go data and JSON.
func checkItem(now *tree.Tree, in general.Inspection) error {
	item, exists := now.Get(tree.Path(in.Root))
	if want := in.State.Get(in.Root).Usage(item.Key()).Bytes; item.Bytes() != want {
		return fmt.Errorf("the subtree has %d bytes, want %d", item.Bytes(), want)
	}
	var text bytes.Buffer
	var plain any
	err := errors.Join(item.WriteJSON(&text), item.Value().Decode(&plain))
	fromJSON, jsonErr := tree.ParseJSON(text.Bytes())
	fromGo, goErr := tree.ValueOf(plain)
	whole := oracle.Query{Path: in.Root}
	return cmp.Or(err, jsonErr, goErr,
		sameResult("the written JSON", fromJSON, exists, in.State, whole), sameResult("the decoded value", fromGo, exists, in.State, whole))
}

func (i *inspector) checkDiff(now *tree.Tree, in general.Inspection) error {
	var got []string
	for change := range tree.DiffAt(i.tree, now, tree.Path(in.Root)) {
		got = append(got, fmt.Sprint(change.Path, change.Old.Modified(), change.New.Modified()))
	}
	if want := modelDiff(nil, in.Root, i.state.Get(in.Root), in.State.Get(in.Root)); !slices.Equal(got, want) {
		return fmt.Errorf("the diff is %.400q, want %.400q", strings.Join(got, "; "), strings.Join(want, "; "))
	}
	return nil
}

// checkPast reads the revision of the previous inspection again, whole and for a query.
func (i *inspector) checkPast(in general.Inspection) error {
	ctx, cancel := context.WithTimeout(context.Background(), world.Heartbeat)
	defer cancel()
	revision, q := i.tree.Revision(), in.Queries[len(in.Queries)-1]
	query, err := buildQuery(q)
	if err != nil || revision == 0 {
		return err
	}
	whole, wholeErr := i.node.TreeAt(ctx, revision)
	part, partErr := i.node.TreeAt(ctx, revision, query)
	switch err := cmp.Or(wholeErr, partErr); {
	case errors.Is(err, tree.ErrCorrupt):
		return err
	case err != nil:
		return nil // the faults of these runs can stop the node or destroy the history
	case whole.Digest() != i.tree.Digest():
		return fmt.Errorf("the tree at revision %d is not the one that the node had then", revision)
	}
	got, exists := query.Eval(part)
	return sameResult(fmt.Sprintf("at revision %d, the result of %v", revision, query), got, exists, i.state, q)
}

// modelDiff appends the items that were themselves modified between two states.
func modelDiff(diff []string, path oracle.Path, before, after *oracle.Item) []string {
	if before == after {
		return diff
	}
	if was, is := cmp.Or(before, &oracle.Item{}).Modified, cmp.Or(after, &oracle.Item{}).Modified; was != is {
		diff = append(diff, fmt.Sprint(path, was, is))
	}
	keys := map[string]bool{}
	for _, key := range slices.Concat(before.Keys(), after.Keys()) {
		keys[key] = true
	}
	for _, key := range oracle.SortedKeys(keys) {
		diff = modelDiff(diff, path.Child(key), before.Get(oracle.Path{key}), after.Get(oracle.Path{key}))
	}
	return diff
}

// entriesOf returns the JSON of the members of an object, and nothing for another item.
func entriesOf(item *oracle.Item) map[string]string {
	entries := map[string]string{}
	if !item.IsArray() {
		for _, key := range item.Keys() {
			entries[key] = oracle.Text(item.Get(oracle.Path{key}).Value())
		}
	}
	return entries
}

// checkMap applies a typed map's changes since the previous inspection to the entries of
// that time, which must give the present ones.
func (i *inspector) checkMap(in general.Inspection) error {
	if i.tree.Revision() == 0 || i.tree.Revision() > i.node.Tree().Revision() {
		return nil
	}
	entries := entriesOf(i.state.Get(in.Data))
	typed := cluster.NewMap[tree.Value](i.node, tree.Path(in.Data))
	for event, err := range typed.Watch(context.Background(), cluster.Since(i.tree.Revision()), cluster.EveryChange()) {
		if errors.Is(err, cluster.ErrWrongKind) {
			continue
		} else if err != nil {
			return nil // the node has stopped
		}
		if event.Whole {
			clear(entries)
		}
		for _, change := range event.Changes {
			if old, was := entries[change.Key]; was != change.Was || was && old != change.Old.String() {
				return fmt.Errorf("a typed map reports %+v, but the entry was %q", change, old)
			}
			if entries[change.Key] = change.New.String(); !change.Is {
				delete(entries, change.Key)
			}
		}
		if event.Synced {
			break
		}
	}
	if want := entriesOf(in.State.Get(in.Data)); !oracle.Equal(entries, want) {
		return fmt.Errorf("applying a typed map's changes gives %.400s, want %.400s", fmt.Sprint(entries), fmt.Sprint(want))
	}
	return nil
}
