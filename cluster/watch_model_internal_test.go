package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// watchModel holds the tree of every revision.
type watchModel struct {
	*watchFixture
	random *rand.Rand
	trees  []*tree.Tree
}

// step applies a batch of random commands.
func (m *watchModel) step() {
	var commands [][]byte
	for range 1 + m.random.IntN(5) {
		var operations []protocol.Operation
		for range 1 + m.random.IntN(2) {
			operations = append(operations, m.operation())
		}
		commands = append(commands, m.Command(operations...))
		draft := fsm.NewDraft(m.trees[len(m.trees)-1])
		before := draft.Tree().Revision()
		if draft.Apply(protocol.Transaction{Operations: operations}); draft.Tree().Revision() > before {
			m.trees = append(m.trees, draft.Tree())
		}
	}
	m.Entry(commands...)
}

func (m *watchModel) path() tree.Path {
	path := tree.Path{"abc"[m.random.IntN(3):][:1]}
	for m.random.IntN(3) > 0 && len(path) < 4 {
		path = append(path, "abc"[m.random.IntN(3):][:1])
	}
	return path
}

func (m *watchModel) operation() protocol.Operation {
	number := tree.IntValue(m.random.Int64N(3))
	switch m.random.IntN(8) {
	case 0:
		return protocol.Operation{Kind: protocol.OpSet, Path: m.path(), Value: tree.LinkValue(m.path())}
	case 1:
		value := tree.ObjectValue(map[string]tree.Value{"a": number, "b": tree.ObjectValue(map[string]tree.Value{"c": number})})
		return protocol.Operation{Kind: protocol.OpSet, Path: m.path(), Value: value}
	case 2, 3:
		return protocol.Operation{Kind: protocol.OpDelete, Path: m.path()}
	}
	return protocol.Operation{Kind: protocol.OpSet, Path: m.path(), Value: number}
}

// modelWatch is one watch whose events are compared with the model.
type modelWatch struct {
	query    tree.Query // without shared orders
	m        *watchModel
	watch    *watchLoop
	ctx      context.Context
	reported uint64 // the last revision reported
	pending  bool   // not started yet
}

func (m *watchModel) watch(query tree.Query, options ...WatchOption) *modelWatch {
	present := uint64(len(m.trees) - 1)
	mw := &modelWatch{m: m, query: query, ctx: m.tb.Context(), reported: present, pending: true}
	mw.watch = &watchLoop{node: m.node, metered: new(load.Watch), query: query, yield: mw.yield}
	for _, option := range options {
		option(&mw.watch.options)
	}
	if mw.watch.options.resume {
		mw.reported = mw.watch.options.since
	}
	mw.ctx, mw.watch.past = m.node.history.Begin(mw.ctx)
	if err := mw.watch.subscribe(mw.ctx); err != nil {
		m.tb.Fatal(err)
	}
	return mw
}

func (mw *modelWatch) result(revision uint64) *tree.Result {
	return mw.query.Result(mw.m.trees[revision])
}

// yield checks an event. Its value and changes must match its revision, and an EveryChange watch
// must skip nothing.
func (mw *modelWatch) yield(e Event, err error) bool {
	now, before := mw.result(e.Revision), mw.result(mw.reported)
	want, exists := now.Value()
	switch {
	case err != nil || e.Revision < mw.reported || e.Reset:
		mw.m.tb.Fatalf("%v: revision %d after %d, reset %v: %v", mw.watch.query, e.Revision, mw.reported, e.Reset, err)
	case e.Exists != exists || !e.Value.Equal(want):
		mw.m.tb.Fatalf("%v: %v at revision %d, want %v", mw.watch.query, e.Value, e.Revision, want)
	case e.before != nil && !mw.sameChanges(e.Changes(), before, now, e.Revision):
		mw.m.tb.Fatalf("%v: changes %v from %d to %d, want %v", mw.watch.query, e.Changes(), mw.reported, e.Revision, now.Deltas(before))
	case !e.Synced && now.Equal(before):
		mw.m.tb.Fatalf("%v: revision %d is the same as %d: %v", mw.watch.query, e.Revision, mw.reported, want)
	}
	if mw.watch.options.every {
		mw.quiet(max(e.Revision, 1) - 1)
	}
	mw.reported = e.Revision
	return true
}

// sameChanges reports whether changes is the difference between two results. If links are followed,
// one side may report the whole result and the other its parts. For a list with the same value from
// other children, the former is no change at all.
func (mw *modelWatch) sameChanges(changes []tree.Delta, before, now *tree.Result, revision uint64) bool {
	isWhole := func(deltas []tree.Delta) bool {
		if len(deltas) != 1 || !deltas[0].Path.Equal(mw.watch.query.Path()) {
			return false
		}
		was, had := before.Value()
		is, has := now.Value()
		return deltas[0].Was == had && deltas[0].Is == has && deltas[0].Old.Equal(was) && deltas[0].New.Equal(is)
	}
	want := now.Deltas(before)
	for r := mw.reported; r < revision; r++ {
		if len(changes) == 0 && now.Equal(before) && tree.Internals.MayFollowLinks(mw.query, mw.m.trees[r]) {
			return true
		}
	}
	return fmt.Sprint(changes) == fmt.Sprint(want) || isWhole(changes) || isWhole(want)
}

// quiet fails the test if a change up to revision upTo was not reported.
func (mw *modelWatch) quiet(upTo uint64) {
	for revision := mw.reported + 1; revision <= upTo; revision++ {
		if !mw.result(revision).Equal(mw.result(mw.reported)) {
			mw.m.tb.Fatalf("%v: revision %d was not reported after %d", mw.watch.query, revision, mw.reported)
		}
	}
}

// look lets the watch process its pending changes.
func (mw *modelWatch) look() {
	var err error
	switch {
	case mw.pending:
		if !mw.watch.options.resume {
			mw.reported = uint64(len(mw.m.trees) - 1)
		}
		mw.pending, err = false, mw.watch.begin(mw.ctx)
	case mw.watch.options.every:
		err = mw.watch.each(mw.ctx)
	default:
		err = mw.watch.latest()
	}
	if err != nil {
		mw.m.tb.Fatal(err)
	}
	present := uint64(len(mw.m.trees) - 1)
	if mw.watch.options.every {
		mw.quiet(present)
	}
	if !mw.result(present).Equal(mw.result(mw.reported)) {
		mw.m.tb.Fatalf("%v: the result of revision %d was not reported after %d", mw.watch.query, present, mw.reported)
	}
}

// TestWatchesFollowTheModel runs watches of all modes and query forms. They start, resume and poll
// at random times while commands are applied in batches.
func TestWatchesFollowTheModel(t *testing.T) {
	for seed := range uint64(tier.Pick(8, 40)) {
		m := &watchModel{watchFixture: newWatchFixture(t), random: rand.New(rand.NewPCG(seed, 5)), trees: []*tree.Tree{tree.New()}}
		var watches []*modelWatch
		for range 150 {
			m.step()
			if got := m.Machine.State().Tree; got.Digest() != m.trees[len(m.trees)-1].Digest() {
				t.Fatalf("the model differs from the machine at revision %d", got.Revision())
			}
			if m.random.IntN(3) == 0 {
				watches = append(watches, m.begin(t))
			}
			if m.random.IntN(3) == 0 {
				m.registry.Advance()
			}
			for i := 0; i < len(watches); i++ {
				switch m.random.IntN(12) {
				case 0, 1, 2:
					watches[i].look()
				case 3:
					m.registry.Unsubscribe(watches[i].watch.subscriber)
					watches = append(watches[:i], watches[i+1:]...)
				}
			}
		}
		for _, w := range watches {
			w.look()
		}
	}
}

// The list keeps its value while a link takes the place of its only child, and then another child does.
func TestChangesNameTheChildThatReplacedAnEqualOneThroughALink(t *testing.T) {
	m := &watchModel{watchFixture: newWatchFixture(t), trees: []*tree.Tree{tree.New()}}
	apply := func(operations ...protocol.Operation) {
		draft := fsm.NewDraft(m.trees[len(m.trees)-1])
		draft.Apply(protocol.Transaction{Operations: operations})
		m.trees = append(m.trees, draft.Tree())
		m.Entry(m.Command(operations...))
		m.registry.Advance()
	}
	set := func(value tree.Value, path ...string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpSet, Path: path, Value: value}
	}
	remove := func(path ...string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpDelete, Path: path}
	}
	one := tree.IntValue(1)
	query, err := tree.ParseQuery([]byte(`{"list":{"_":{"n":1}}}`))
	if err != nil {
		t.Fatal(err)
	}
	apply(set(one, "list", "a", "n"), set(one, "target", "n"))
	w := m.watch(query)
	w.look()
	for _, operations := range [][]protocol.Operation{
		{remove("list", "a"), set(tree.LinkValue(tree.Path{"target"}), "list", "b")},
		{remove("list", "b"), set(one, "list", "c", "n")},
		{set(one, "list", "d", "n")},
	} {
		apply(operations...)
		w.look()
	}
	if w.reported != 4 {
		t.Errorf("the last event has revision %d, want 4", w.reported)
	}
}

// begin starts a watch.
func (m *watchModel) begin(t *testing.T) *modelWatch {
	texts := []string{
		`{"a":{"_":1,"order":"","limit":1}}`, `{"a":{"_":"$key","order":"","offset":1}}`, `{"b":1,"a":{"_":{"a":1},"order":"","offset":1,"limit":1}}`,
		`{"a":1}`, `{"a":{"_":"$key"}}`, `{"a":{"_":"$count"}}`, `{"a":{"b":1},"c":{"a":{"_":{"a":1}}}}`, `{"b":{"_":{"#":{"a":1}}}}`, `{"a":{"_":{"a":1},"where":{"b":{"exists":true}}}}`,
	}
	query := tree.Subtree(m.path()[:m.random.IntN(2)])
	if n := m.random.IntN(len(texts) + 1); n < len(texts) {
		var err error
		if query, err = tree.ParseQuery([]byte(texts[n])); err != nil {
			t.Fatal(err)
		}
	}
	var options []WatchOption
	if m.random.IntN(2) == 0 {
		options = append(options, EveryChange())
	}
	if m.random.IntN(2) == 0 {
		present := len(m.trees) - 1
		options = append(options, Since(uint64(present-m.random.IntN(min(present+1, 200)))))
	}
	return m.watch(query, options...)
}
