package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// stamper applies entries with times to a machine at StampLevel.
type stamper struct {
	*testing.T
	m                        *Machine
	published                State
	index, session, sequence uint64
}

func newStamper(t *testing.T) *stamper {
	s := &stamper{T: t}
	s.m = New(func(state State) { s.published = state })
	s.session = s.apply(1, protocol.EncodeRaise(protocol.StampLevel), openCommand())[1].Detail
	return s
}

func (s *stamper) apply(micros int64, commands ...[]byte) []protocol.Answer {
	s.index++
	result := s.m.Apply(&raft.Log{Index: s.index, Term: 1, Data: protocol.EncodeEntryAt(micros, commands)}).(Applied)
	if result.Err != nil {
		s.Fatal(result.Err)
	}
	return result.Answers
}

func (s *stamper) command(author string, operations ...protocol.Operation) []byte {
	body, err := protocol.EncodeBody(protocol.Transaction{Operations: operations})
	if err != nil {
		s.Fatal(err)
	}
	s.sequence++
	return protocol.AppendAuthoredCommand(nil, protocol.KindApply, protocol.Header{Session: s.session, Sequence: s.sequence, Floor: s.sequence}, author, body)
}

func (s *stamper) increment(author string) []byte {
	return s.command(author, protocol.Operation{Kind: protocol.OpAdd, Path: tree.Path{"n"}, Value: tree.IntValue(1)})
}

func TestTimeNeverDecreasesAndAuthorsFollowTheirCommands(t *testing.T) {
	s := newStamper(t)
	var got []Stamp
	for i, now := range []int64{500, 200, 900} { // the second leader's clock is behind, and it starts from a snapshot
		if i == 1 {
			s.m = restored(t, persist(t, s.m))
		}
		s.apply(now, s.increment("anna"), s.increment("anna"), s.increment(""), s.increment("b"))
		for _, change := range s.m.State().Changes[1:] {
			got = append(got, change.Stamp)
		}
		got = append(got, s.m.State().Changes[0].Stamp)
	}
	want := []Stamp{
		{500, 500, "anna"}, {500, 500, ""}, {500, 500, "b"}, {500, 1, "anna"},
		{500, 500, "anna"}, {500, 500, ""}, {500, 500, "b"}, {500, 500, "anna"},
		{900, 900, "anna"}, {900, 900, ""}, {900, 900, "b"}, {900, 500, "anna"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestChangesListTheTemporaryItemsThatTheyRemove(t *testing.T) {
	for _, others := range []int{0, 2 * fewRemoved} { // the larger removal does not look its items up
		s, under := newStamper(t), func(key string) tree.Path { return tree.Path{"a", key} }
		operations := []protocol.Operation{
			{Kind: protocol.OpPut, Path: under("leased")}, {Kind: protocol.OpExpire, Value: tree.IntValue(1000)},
			{Kind: protocol.OpPut, Path: under("ephemeral")}, {Kind: protocol.OpEphemeral, Value: tree.IntValue(1000)},
			{Kind: protocol.OpPut, Path: tree.Path{"dependent"}}, {Kind: protocol.OpKeepWhile, Keeper: under("leased")},
			{Kind: protocol.OpPut, Path: tree.Path{"stays"}}, {Kind: protocol.OpExpire, Value: tree.IntValue(1000)},
			{Kind: protocol.OpPut, Path: under("owned")}, {Kind: protocol.OpKeepWhile, Keeper: tree.Path{"a"}},
		}
		for i := range others {
			operations = append(operations, protocol.Operation{Kind: protocol.OpPut, Path: under(fmt.Sprint(i))})
		}
		s.apply(2, s.command("", operations...), s.command("", protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"a"}}))
		got := s.published.Changes[1].Effects().Temporary
		slices.SortFunc(got, slices.Compare)
		if fmt.Sprint(slices.CompactFunc(got, slices.Equal)) != "[a.ephemeral a.leased dependent]" {
			t.Errorf("with %d other items: %v", others, got)
		}
	}
}

func TestChangeThatExceedsTheJournalCanBeUndone(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var value func(depth int) tree.Value
	value = func(depth int) tree.Value {
		if depth == 0 || random.IntN(4) == 0 {
			return tree.IntValue(random.Int64N(2))
		} else if random.IntN(3) == 0 {
			return tree.ArrayValue(value(depth-1), value(depth-1))
		}
		return tree.ObjectValue(map[string]tree.Value{fmt.Sprint(random.IntN(3)): value(depth - 1), "k": value(depth - 1)})
	}
	s := newStamper(t)
	s.m.LimitChanges(largeCommandBytes / 2)
	for i := range 100 {
		before, path := s.m.State().Tree, tree.Path{fmt.Sprint(random.IntN(2))}
		large := protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"large"}, Value: tree.BytesValue(make([]byte, largeCommandBytes+i))}
		s.apply(2, s.increment(""), s.command("", protocol.Operation{Kind: protocol.OpDelete, Path: path.Child("k")}, protocol.Operation{Kind: protocol.OpPut, Path: path, Value: value(4)}, large), s.increment(""))
		if len(s.published.Undo) != 3 || s.published.Changes != nil || s.m.State().Undo != nil {
			t.Fatalf("%d changes to undo", len(s.published.Undo))
		}
		edit := s.published.Tree.Edit()
		for _, change := range slices.Backward(s.published.Undo) {
			encoded, _ := tree.Internals.AppendWrite(nil, change.Writes[0], 1<<30)
			if err := tree.Internals.Undo(edit, encoded, change.Revision); err != nil {
				t.Fatal(err)
			}
		}
		if edit.Tree().Digest() != before.Digest() {
			t.Fatalf("round %d: undone to another tree", i)
		}
	}
}
