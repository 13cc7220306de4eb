package watch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// randomUserOperations changes one of the first n users, or sometimes does something that examineBatch must leave alone.
func randomUserOperations(random *rand.Rand, n int) []protocol.Operation {
	i, number := random.IntN(n), tree.IntValue(int64(random.IntN(20)))
	users, owner := tree.Path{"users"}, tree.Path{"owner"}
	set := func(p tree.Path, v tree.Value) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpSet, Path: p, Value: v}
	}
	remove := func(p tree.Path) protocol.Operation { return protocol.Operation{Kind: protocol.OpDelete, Path: p} }
	object := func(key string, v tree.Value) tree.Value { return tree.ObjectValue(map[string]tree.Value{key: v}) }
	switch kind := random.IntN(50); {
	case kind == 0:
		return []protocol.Operation{set(users, object(user(i)[1], object("score", number)))}
	case kind == 1:
		return []protocol.Operation{set(nil, object("users", object(user(i)[1], object("score", number))))}
	case kind == 2:
		return []protocol.Operation{set(user(i, "name"), number), {Kind: protocol.OpDeleteWhenEmpty, Path: users}}
	case kind == 3:
		return []protocol.Operation{remove(user(i)), set(user(i, "score"), tree.LinkValue(user(random.IntN(n), "name")))}
	case kind < 7:
		return []protocol.Operation{set(owner, number), remove(user(i)), set(user(i, "score"), number), {Kind: protocol.OpKeepWhile, Path: user(i), Keeper: owner}}
	case kind < 10:
		return []protocol.Operation{remove(owner)}
	case kind < 22:
		return []protocol.Operation{remove(user(i))}
	case kind < 28:
		return []protocol.Operation{set(user(i, "name"), number)}
	case kind < 34:
		return []protocol.Operation{set(user(i, "sub", "score"), number)}
	}
	return []protocol.Operation{set(user(i, "score"), number)}
}

// addSecondRouter makes the registry redo each batch that writes to the users.
func addSecondRouter(h *fixture) { h.crowd(20, `users[unused = %d]`, Options{}) }

// routedBatches applies random batches to a collection of n users, and describes what a crowd learns of each.
func routedBatches(t *testing.T, format string, n int, redone bool) (trace []string) {
	h, random := newFixture(t), rand.New(rand.NewPCG(uint64(n), 1))
	h.Entry(protocol.EncodeRaise(protocol.KnownLevel))
	h.addUsers(0, n)
	crowd := h.crowd(20, format, Options{Every: true})
	x := crowd[19].route.router
	if redone {
		addSecondRouter(h)
	}
	if !x.examinesEachChange() {
		t.Fatalf("%s: the router does not examine each change", format)
	}
	for range 150 {
		since := h.Applied.Tree().Revision()
		var commands [][]byte
		for range 2 + random.IntN(3) {
			operations := randomUserOperations(random, n)
			if random.IntN(4) == 0 {
				operations = append(operations, randomUserOperations(random, n)...)
			}
			commands = append(commands, h.Command(operations...))
		}
		h.Entry(commands...)
		for i, s := range crowd {
			result, _, update, err := h.registry.Take(s)
			value, exists := result.Load().Value()
			trace = append(trace, fmt.Sprintln("after", since, "watch", i, value, exists, update.woken, update.Sole, update.UnchangedUntil, update.Causes, err))
		}
		list := slices.DeleteFunc(slices.Clone(x.departures.list), func(d departure) bool { return d.revision <= since })
		for _, d := range list {
			trace = append(trace, fmt.Sprintln("departure", d.revision, d.entry, d.mover))
		}
		trace = append(trace, fmt.Sprintln("departures after", x.departures.after))
	}
	return trace
}

func TestBatchThatIsNotRedoneGivesTheSameUpdates(t *testing.T) {
	tier.Long(t)
	for _, format := range []string{`users[score = %d]`, `users[score = %d or name = 7]`, `users[score = %d match *.sub]`, `.[score = %d match users.*]`} {
		for _, users := range []int{2, 3, 8, 40} {
			got, want := routedBatches(t, format, users, false), routedBatches(t, format, users, true)
			for i := range min(len(got), len(want)) {
				if got[i] != want[i] {
					t.Fatalf("%s of %d users: got %swant %s", format, users, got[i], want[i])
				}
			}
		}
	}
}

// Removing an element changes the later ones too, although no write names them.
func TestBatchOnAnArrayReportsEachChange(t *testing.T) {
	h := newFixture(t)
	h.Entry(protocol.EncodeRaise(protocol.KnownLevel))
	var elements []tree.Value
	for i := range int64(40) {
		elements = append(elements, tree.ObjectValue(map[string]tree.Value{"score": tree.IntValue(i)}))
	}
	h.setValue(tree.Path{"users"}, tree.ArrayValue(elements...))
	s := h.crowd(20, `users[score = %d]`, Options{Every: true})[19]
	h.Entry(h.Command(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"users", "30", "score"}, Value: tree.IntValue(19)}),
		h.Command(protocol.Operation{Kind: protocol.OpRemoveAt, Path: tree.Path{"users"}, Value: tree.IntValue(0)}),
		h.Command(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"users", "29", "score"}, Value: tree.IntValue(30)}))
	if _, _, update, err := h.registry.Take(s); err != nil || !update.woken || update.Sole != 0 {
		t.Errorf("woken %v for the sole change %d, %v; want several changes", update.woken, update.Sole, err)
	}
}

func TestBatchOfWritesToDifferentEntriesIsNotRedone(t *testing.T) {
	allocations := func(redone bool) uint64 {
		h := newFixture(t)
		h.addUsers(0, 5000)
		h.crowd(20, `users[score = %d]`, Options{})
		if redone {
			addSecondRouter(h)
		}
		var commands [][]byte
		for i := range 40 {
			commands = append(commands, h.Command(protocol.Operation{Kind: protocol.OpSet, Path: user(100+100*i, "name"), Value: tree.IntValue(1)}))
		}
		h.Entry(commands...)
		return h.allocationsOfPass()
	}
	if got, redone := allocations(false), allocations(true); got > redone*3/4 {
		t.Errorf("the pass allocates %d objects, and %d if the writes are redone", got, redone)
	}
}
